/** The options of `npm run sim`. */
import { parseArgs } from "node:util";
import { INSIDE_NAMES, OUTSIDE_NAMES, PROFILES, type ProfileName } from "./profiles.js";

export type Arguments = ReturnType<typeof parseArguments>;

/** An invalid option, with a one-line message. */
export class UsageError extends Error {
  override readonly name: string = "UsageError";
}

const NAME_WIDTH = Math.max(...Object.keys(PROFILES).map((name) => name.length));

const listed = (names: readonly ProfileName[]): string =>
  names.map((name) => `  ${name.padEnd(NAME_WIDTH)} ${PROFILES[name].what}`).join("\n");

export const HELP = `npm run sim -- [options]

Runs seeded worlds of the production locker and stops at the first broken promise, with the shortest list of faults
that still breaks it, a timeline, and the command that shows it again.

  --profile NAME   one kind of world, again for more; or "inside" (default), "outside", "all"
  --seeds N        so many seeds of each profile (default 100)
  --seed S         the first seed; without --seeds and --minutes one world, with its timeline
  --minutes M      for so long
  --trace          with --seed: every event, one line each
  --faults LIST    with --seed and one --profile: only these faults of its list, such as 0,4,7; "none"
  --hash           with --seeds: a hash over the traces of all worlds, the same on every Node
  --record         with --mutants --full: keeps the world that finds each mutant
  --mutants        plants bugs instead (npm run sim:mutants): each must be seen within its budget
  --full           with --mutants: from the first seed on, not from the recorded find
  --only TEXT      with --mutants: those whose name contains it

Profiles inside the assumptions, where every promise must hold:
${listed(INSIDE_NAMES)}

Profiles that break an assumption on purpose:
${listed(OUTSIDE_NAMES)}`;

const text = { type: "string" } as const;
const flag = { type: "boolean", default: false } as const;
const OPTIONS = {
  profile: { type: "string", multiple: true },
  seed: text,
  seeds: text,
  minutes: text,
  faults: text,
  only: text,
  trace: flag,
  hash: flag,
  record: flag,
  mutants: flag,
  full: flag,
  help: flag,
} as const;

/** Throws a {@link UsageError}. */
export function parseArguments(args: readonly string[]) {
  const { profile = ["inside"], ...values } = read(args);
  return {
    ...values,
    profiles: profile.flatMap(profilesOf),
    seed: numberOf("seed", values.seed),
    seeds: numberOf("seeds", values.seeds),
    minutes: numberOf("minutes", values.minutes),
    /** Indexes of the faults to keep, of one world. */
    faults: values.faults === "none" ? [] : values.faults?.split(",").map(Number),
  };
}

function read(args: readonly string[]) {
  try {
    return parseArgs({ args: [...args], options: OPTIONS }).values;
  } catch (error) {
    throw new UsageError((error as Error).message);
  }
}

/** Whether one world of each profile is meant. */
export function isSingle({ seed, seeds, minutes }: Arguments): boolean {
  return seed !== undefined && seeds === undefined && minutes === undefined;
}

function numberOf(option: string, value: string | undefined): number | undefined {
  if (value === undefined) return undefined;
  if (Number(value) > 0) return Number(value);
  throw new UsageError(`--${option} must be a number above 0; got ${value}`);
}

function profilesOf(name: string): readonly ProfileName[] {
  if (name === "inside") return INSIDE_NAMES;
  if (name === "outside") return OUTSIDE_NAMES;
  if (name === "all") return [...INSIDE_NAMES, ...OUTSIDE_NAMES];
  if (Object.hasOwn(PROFILES, name)) return [name as ProfileName];
  throw new UsageError(`there is no profile ${name}; --help lists them`);
}
