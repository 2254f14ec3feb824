/** The command line of `npm run bench`. */
import { parseArgs } from "node:util";
import { readDurationMs } from "../dist/config/duration.js";
import { formatMs } from "../dist/core/errors/format.js";
import { splitList } from "../dist/config/url.js";
import { InvalidOptionError } from "../dist/core/errors/errors.js";
import { CASES } from "./catalog.mjs";

const DEFAULTS = { duration: "10s", rate: "100", keys: "100", hold: "5ms" };
const MAX = { durationMs: 600_000, rate: 10_000, callers: 1_000, keys: 100_000, holdMs: 10_000 };

export const USAGE = `Usage:
  npm run -s bench -- --backend URL ...   measure your own servers
  npm run -s bench                        compare lock libraries (about five minutes)
  npm run -s bench -- CASE ...            measure tables from the docs

Keep the -s. Without it, npm echoes your arguments to stdout, and may show a password.

Your own servers:
  --backend URL     a server; repeat it for each backend that your application uses
  --duration TIME   how long to make calls (default ${DEFAULTS.duration}, at most ${formatMs(MAX.durationMs)})
  --rate N          calls per second, which arrive at random whether or not earlier
                    calls have finished (default ${DEFAULTS.rate}, at most ${MAX.rate})
  --callers N       instead of a rate: callers that each lock again as soon as they
                    have released (at most ${MAX.callers}); this can saturate a server
  --keys N          each call picks one of this many keys (default ${DEFAULTS.keys}, at most ${MAX.keys})
  --hold TIME       how long to hold each lock (default ${DEFAULTS.hold}, at most ${formatMs(MAX.holdMs)})
  --json            print the report as JSON
  --svg FILE        also draw the percentiles of the wait

  URLs start with redis://, etcd://, memcached://, postgres://, mysql:// and so on.
  QUORUM_LOCK_* variables and quorum-lock.yaml apply as in your application.
  To use the servers configured there, give a load such as --rate, and no --backend.

    npm run -s bench -- --backend redis://a --backend redis://b --backend redis://c
    QUORUM_LOCK_BACKENDS=postgres://app@db/app npm run -s bench -- --callers 8 --keys 1

  A call is refused if it has no lock after QUORUM_LOCK_WAIT. The slowest server has
  fewer samples, because a lock only needs a majority. The report says so if this host
  was the bottleneck, and not the servers.

  The benchmark only locks keys of its own, and releases them on Ctrl-C. Their token
  counters expire like any others, by default after an hour.
  It never sets up new servers, so first run: node dist/bin/main.js init --backend URL ...

  Exit codes: 0 the checks passed; 1 a check failed or no lock was granted;
  2 the benchmark couldn't run; 130 it was interrupted.

Cases, which take minutes each:
${Object.entries(CASES)
  .map(([name, { about }]) => `  ${name.padEnd(18)}${about}`)
  .join("\n")}
  all               every case

  --quick           only check that the cases run
  --save            write the results to bench/results.json, for npm run docs;
                    a run that is too noisy isn't saved, and exits with 1

  The cases and the comparison start their own servers on 127.0.0.1. These are
  downloaded on Debian. Elsewhere, install them or Docker (see CONTRIBUTING.md).`;

const TEXT = { type: "string" };
const FLAG = { type: "boolean" };
/**
 * It takes one of these to put load on the user's servers. A variable that happens to be set isn't enough.
 */
const LOAD = {
  backend: { ...TEXT, multiple: true },
  duration: TEXT,
  rate: TEXT,
  callers: TEXT,
  keys: TEXT,
  hold: TEXT,
};
const OPTIONS = { ...LOAD, json: FLAG, svg: TEXT, quick: FLAG, save: FLAG, help: { ...FLAG, short: "h" } };

/** Throws an error with a code if the arguments are invalid. @param {string[]} args */
export function readCommand(args) {
  const { values, positionals } = parseArgs({ args, options: OPTIONS, allowPositionals: true });
  const { backend, json, svg, quick = false, save = false } = values;
  if (values.help) return { kind: "help" };

  if (Object.keys(LOAD).some((name) => name in values)) {
    if (positionals.length > 0) {
      const rule = "omitted on your own servers (each URL needs its own --backend)";
      throw new InvalidOptionError("CASE", rule, withoutLogin(positionals[0]));
    }
    forbid(values, ["quick", "save"], "omitted on your own servers");
    return { kind: "load", backends: backend?.flatMap(splitList), plan: readPlan(values), json, svg };
  }

  forbid(values, ["json", "svg"], "used with --backend, or with a load such as --rate");
  if (quick || positionals.length === 0) forbid(values, ["save"], "used with a case, and without --quick");
  if (positionals.length === 0) return { kind: "comparison", quick };

  const names = positionals.flatMap((name) => (name === "all" ? Object.keys(CASES) : name));
  const unknown = names.find((name) => !Object.hasOwn(CASES, name));
  if (unknown !== undefined)
    throw new InvalidOptionError("CASE", "one that --help lists", withoutLogin(unknown));
  return { kind: "cases", names, quick, save };
}

/** @returns {import("./load/apply-load.mjs").Plan} */
function readPlan(values) {
  const { duration, rate, callers, keys, hold } = { ...DEFAULTS, ...values };
  if (callers !== undefined) forbid(values, ["rate"], "omitted with --callers");
  return {
    durationMs: readTimeMs("--duration", duration, 100, MAX.durationMs),
    ...(callers === undefined
      ? { rate: readCount("--rate", rate, MAX.rate) }
      : { callers: readCount("--callers", callers, MAX.callers) }),
    keys: readCount("--keys", keys, MAX.keys),
    holdMs: readTimeMs("--hold", hold, 0, MAX.holdMs),
  };
}

/** A stray argument may be a URL without its scheme, in which the error wouldn't recognize a password. */
function withoutLogin(text) {
  return text.replace(/^.*@/s, "***@");
}

function forbid(values, names, rule) {
  const given = names.find((name) => name in values);
  if (given !== undefined) throw new InvalidOptionError(`--${given}`, rule, values[given]);
}

function readCount(option, text, max) {
  if (/^[1-9]\d*$/.test(text) && Number(text) <= max) return Number(text);
  throw new InvalidOptionError(option, `an integer from 1 to ${max}`, text);
}

function readTimeMs(option, text, minMs, maxMs) {
  const { ms, rule = `from ${formatMs(minMs)} to ${formatMs(maxMs)}` } = readDurationMs(text);
  if (ms >= minMs && ms <= maxMs) return ms;
  throw new InvalidOptionError(option, rule, text);
}
