/**
 * Every command with its arguments and options. The parser, help, completion and docs are all driven by this table.
 *
 * To add an option, list it under its command here, and read it from `args` in the command. An option that can also
 * be set in a file or a variable is declared in `config/schema.ts`.
 */
import { flagOf, SETTINGS, type SettingName, type ValueType } from "../../config/schema.js";
import { MAX_FENCE } from "../../core/protocol/token.js";
import { DOCS } from "../../core/errors/errors.js";
import { MAX_RETRIES, MAX_RETRY_DELAY_MS } from "../../jobs/run/run-options.js";
import { LIMITS } from "../../core/options/limits.js";
import { MAX_LOOKBACK_MS } from "../../jobs/rules/job-retention.js";
import type { CommandOption, CommandSpec, PositionalSpec } from "./command-spec.js";
import { EXIT } from "./exit-codes.js";

const FLAG: ValueType = { kind: "flag" };

/** The common options, which every command that contacts the backends accepts. */
export const COMMON: Readonly<Record<string, CommandOption>> = {
  backend: {
    type: { kind: "text" },
    placeholder: "URL",
    about: "backend address; repeat for each backend",
    repeatable: true,
  },
  config: { type: { kind: "path" }, placeholder: "FILE", about: "config file (default: ./quorum-lock.yaml)" },
  ...settings("quorum", "maxValidity", "clockSkew", "restartGuard", "logLevel"),
};
const JSON_OPTION: CommandOption = { type: FLAG, about: "output JSON" };
const YES: CommandOption = { type: FLAG, about: "skip the confirmation prompt" };
const KEY: PositionalSpec = { name: "KEY", about: "the name of the lock" };
const CHANGES = [EXIT.ok, { ...EXIT.problem, brief: "not confirmed" }, EXIT.usage, EXIT.unavailable];
const THREE_BACKENDS = "--backend redis://a --backend redis://b --backend redis://c";

function settings(...names: readonly SettingName[]): Readonly<Record<string, CommandOption>> {
  return Object.fromEntries(names.map((name) => [flagOf(name).slice(2), SETTINGS[name]]));
}

export const COMMANDS: readonly CommandSpec[] = [
  {
    name: "demo",
    summary: "watch a lock survive backend failures and a paused holder",
    options: { fast: { type: FLAG, about: "don't pause between steps; takes about a second" } },
    details: `Runs five in-memory backends; nothing is installed or written. Two of them are
killed while a lock is held. Then the holder is paused until its lock expires,
and its late write is rejected.`,
    exits: [EXIT.ok, { ...EXIT.problem, brief: "a step failed" }],
    load: async () => (await import("./commands/demo.js")).demo,
  },
  {
    name: "run",
    summary: "run a command while holding a lock",
    runsCommand: true,
    options: {
      key: {
        type: { kind: "text" },
        placeholder: "KEY",
        about: "lock name; repeat to hold several locks",
        required: true,
        repeatable: true,
      },
      ...settings("ttl", "wait", "label"),
      "kill-grace": {
        type: { kind: "duration", minMs: 0, maxMs: LIMITS.maxTtlMs },
        placeholder: "5s",
        about: "delay from SIGTERM to SIGKILL (default: validity / 5)",
      },
      timeout: {
        type: { kind: "duration", minMs: 1, maxMs: LIMITS.maxTimeoutMs },
        placeholder: "2h",
        about: "terminate the command after this long",
      },
      cron: {
        type: { kind: "text" },
        placeholder: "EXPR",
        about: "your crontab or timer schedule; one host runs the job",
      },
      "time-zone": {
        type: { kind: "text" },
        placeholder: "ZONE",
        about: "time zone of --cron (default: the host's)",
      },
      "once-per": {
        type: { kind: "duration", minMs: 1_000, maxMs: MAX_LOOKBACK_MS },
        placeholder: "1h",
        about: "skip if it ran in this period, less 10% (max 30m)",
      },
      "scheduled-at": {
        type: { kind: "text" },
        placeholder: "TIME",
        about: "skip if any host ran the job for this scheduled time",
      },
      "kubernetes-job": {
        type: { kind: "text" },
        placeholder: "NAME",
        about: "take the scheduled time from a Kubernetes Job name",
      },
      retries: {
        type: { kind: "whole", min: 0, max: MAX_RETRIES },
        placeholder: "N",
        about: "retry a run that fails or loses its host",
      },
      "retry-delay": {
        type: { kind: "duration", minMs: 1, maxMs: MAX_RETRY_DELAY_MS },
        placeholder: "10m",
        about: "wait this long before each retry (default: 2s to 1m)",
      },
      "if-unknown": {
        type: { kind: "text" },
        placeholder: "run",
        about: "run or skip, if the backends lost the last run",
      },
      "skipped-code": {
        type: { kind: "whole", min: 0, max: 255 },
        placeholder: "0",
        about: "exit code for a skipped run",
      },
      permits: {
        type: { kind: "whole", min: 1, max: LIMITS.maxPermits },
        placeholder: "N",
        about: "allow N concurrent runs across all hosts",
      },
      leader: { type: FLAG, about: "run as leader, restart on re-election" },
      ...COMMON,
    },
    details: "Sets QUORUM_LOCK_KEY and QUORUM_LOCK_TOKEN. Kills COMMAND if lock renewals fail.",
    exits: [
      EXIT.usage,
      EXIT.unavailable,
      EXIT.internal,
      EXIT.held,
      EXIT.lost,
      EXIT.superseded,
      EXIT.timedOut,
      EXIT.cannotExecute,
      EXIT.notFound,
    ],
    example: ['quorum-lock run --key backup --cron "0 3 * * *" -- ./job'],
    load: async () => (await import("./commands/run.js")).run,
  },
  {
    name: "inspect",
    summary: "show who holds a lock, and its state on each backend",
    positionals: [KEY],
    options: { json: JSON_OPTION, ...COMMON },
    details: `held: one owner has a quorum. contended: the votes are split between owners.
orphan: a leftover lock without a quorum, which will expire. unknown: too few
backends can vote. For a semaphore or a read/write lock, it shows the permits
in use, the readers and the writer. This command is read-only.`,
    exits: [EXIT.ok, EXIT.usage, EXIT.unavailable],
    example: ["quorum-lock inspect nightly", THREE_BACKENDS],
    load: async () => (await import("./commands/inspect.js")).inspect,
  },
  {
    name: "list",
    summary: "list all locks, or those whose key starts with PREFIX",
    positionals: [{ name: "PREFIX", about: "only list keys with this prefix", optional: true }],
    options: {
      json: JSON_OPTION,
      limit: {
        type: { kind: "whole", min: 1, max: 1_000_000 },
        default: "1000",
        about: "maximum number of keys to show",
      },
      ...COMMON,
    },
    details: `Problems come first, then the locks with the most waiters, then the oldest. A
lock that is acquired during the scan may be missing. This command is read-only.`,
    exits: [EXIT.ok, EXIT.usage, EXIT.unavailable],
    example: ["quorum-lock list invoice:", THREE_BACKENDS],
    load: async () => (await import("./commands/list.js")).list,
  },
  {
    name: "jobs",
    summary: "show scheduled jobs and their runs, or remove a job",
    positionals: [{ name: "NAME", about: "list the runs of this job", optional: true }],
    options: {
      forget: {
        type: { kind: "text" },
        placeholder: "NAME",
        about: "remove a job that was renamed or deleted",
      },
      json: JSON_OPTION,
      ...COMMON,
    },
    details: "A host that still schedules a removed job creates it again.",
    exits: [
      EXIT.ok,
      { ...EXIT.problem, brief: "unhealthy, failed or unknown job" },
      EXIT.usage,
      EXIT.unavailable,
    ],
    example: ["quorum-lock jobs", THREE_BACKENDS],
    load: async () => (await import("./commands/jobs.js")).jobs,
  },
  {
    name: "dashboard",
    summary: "show backends, jobs and locks in a browser",
    options: {
      port: {
        type: { kind: "whole", min: 0, max: 65_535 },
        placeholder: "PORT",
        about: "port on 127.0.0.1 (default: 7461, or any free one)",
      },
      demo: { type: FLAG, about: "show sample jobs on in-memory backends" },
      ...COMMON,
    },
    details: `Prints a URL with a secret token. Any local process that has it can use the
dashboard. From another host, forward the port: ssh -L 7461:127.0.0.1:7461 HOST`,
    exits: [EXIT.ok, EXIT.usage],
    example: ["quorum-lock dashboard", THREE_BACKENDS],
    load: async () => (await import("./commands/dashboard.js")).dashboard,
  },
  {
    name: "release",
    summary: "force-release a lock held by another process",
    positionals: [KEY],
    options: {
      force: { type: FLAG, about: "required to release another process's lock", required: true },
      yes: YES,
      ...COMMON,
    },
    details: `This does not stop the holder, so two processes may run at the same time. Stop
the holder first, unless your data is protected by fencing tokens. For a
semaphore or a read/write lock, it prints the commands that free each holder.`,
    exits: CHANGES,
    example: ["quorum-lock release nightly --force", THREE_BACKENDS],
    load: async () => (await import("./commands/release.js")).release,
  },
  {
    name: "raise-token",
    summary: "raise a key's next fencing token above a given value",
    positionals: [KEY],
    options: {
      "at-least": {
        type: { kind: "whole", min: 1, max: Number(MAX_FENCE) },
        placeholder: "TOKEN",
        about: "the highest token that the resource has seen",
        required: true,
      },
      yes: YES,
      ...COMMON,
    },
    details: `Use this when a guard rejects every new holder (StaleTokenError) because the
backends lost their counters. Pass the error's "highest" value. Double-check it:
the counter can never be lowered.`,
    exits: CHANGES,
    example: ["quorum-lock raise-token nightly --at-least 1763900000000000", THREE_BACKENDS],
    load: async () => (await import("./commands/raise-token.js")).raiseToken,
  },
  {
    name: "change-servers",
    summary: "change backends without downtime",
    options: {
      without: {
        type: { kind: "text" },
        placeholder: "NAME",
        about: "remove this backend; repeatable",
        repeatable: true,
      },
      "dry-run": { type: FLAG, about: "show the plan without applying it" },
      json: JSON_OPTION,
      yes: { ...YES, about: "skip the prompt; assume missing members are gone" },
      ...COMMON,
    },
    details: `To add, replace or rename backends, roll out the new list to all clients first.
To remove a backend, first run this with --without. If interrupted, rerun it.
The change may free detached and long locks. The plan lists them.`,
    exits: [...CHANGES, EXIT.held],
    example: ["quorum-lock change-servers", THREE_BACKENDS],
    load: async () => (await import("./commands/change-servers.js")).changeServers,
  },
  {
    name: "init",
    summary: "skip the startup wait of new backends",
    options: {
      force: { type: FLAG, about: "recover without members that are permanently gone" },
      yes: YES,
      ...COMMON,
    },
    details: `Redis and memcached servers that have just started may have lost locks in a
restart, so the first lock waits for about 32 seconds, or 38 on memcached. If
they are new, init skips that wait. It asks first if a client is already
waiting, and changes nothing if any backend shows earlier use.

Use --force when the reachable backends have lost the membership and the rest
are permanently down, or when a stale client has put retired backends back in
use. Locking then resumes within one quarantine. --yes doesn't imply --force.`,
    exits: CHANGES,
    example: ["quorum-lock init", THREE_BACKENDS],
    load: async () => (await import("./commands/init.js")).init,
  },
  {
    name: "quarantine",
    summary: "temporarily stop a backend from voting",
    positionals: [{ name: "BACKEND", about: "the backend's name, as shown by check" }],
    options: { yes: YES, ...COMMON },
    details: `Use this after restoring a backend from a backup, or to overwrite settings that
other clients stored on it. The quarantine lasts slightly longer than
--max-validity. Specify all backends with --backend.`,
    exits: CHANGES,
    example: ["quorum-lock quarantine a:6379", THREE_BACKENDS],
    load: async () => (await import("./commands/quarantine.js")).quarantine,
  },
  {
    name: "check",
    summary: "check backend health and configuration",
    options: {
      json: JSON_OPTION,
      "read-only": { type: FLAG, about: "skip the test lock, and change nothing" },
      ...COMMON,
    },
    details: `Checks each backend's connection, settings, clock and permissions, and takes a
test lock on a temporary key. Like any client, it starts the quarantine of a
member that has restarted. Use the same options as your clients. Warnings,
including those about failing jobs, do not affect the exit code.`,
    exits: [EXIT.ok, { ...EXIT.problem, brief: "a problem was found" }, EXIT.usage],
    example: ["quorum-lock check", THREE_BACKENDS],
    load: async () => (await import("./commands/check.js")).check,
  },
  {
    name: "config",
    summary: "show the configuration, and the source of each value",
    options: { json: JSON_OPTION, ...settings("ttl", "wait"), ...COMMON },
    details: `Precedence: flags, QUORUM_LOCK_... variables, file, defaults. Passwords are
hidden. No backend is contacted; use check for that. The defaults shown for ttl
and wait are those of the run command. All settings:
${DOCS}/reference/configuration.md`,
    exits: [EXIT.ok, EXIT.usage],
    example: ["QUORUM_LOCK_BACKENDS=postgres://app@db/app quorum-lock config"],
    load: async () => (await import("./commands/config.js")).config,
  },
  {
    name: "completion",
    summary: "print a completion script for bash or zsh",
    positionals: [{ name: "SHELL", about: "your shell", values: ["bash", "zsh"] }],
    options: {},
    details: `For bash, add this line to ~/.bashrc:
  source <(quorum-lock completion bash)
For zsh, save the script in a directory on $fpath:
  quorum-lock completion zsh > ~/.zfunc/_quorum-lock`,
    exits: [EXIT.ok, EXIT.usage],
    load: async () => {
      const { completion } = await import("./commands/completion.js");
      return (args) => completion(args, COMMANDS);
    },
  },
];
