/** Runs phases on sets of backends in turn, and prints the verdict. */
import { mkdirSync, rmSync } from "node:fs";
import { loadavg } from "node:os";
import { relative } from "node:path";
import { resolveFaketime } from "../../scripts/servers/faketime.mjs";
import { isCi } from "../../scripts/servers.mjs";
import { volatileRedis } from "./kinds/redis.js";
import type { BackendSet, ChaosOptions } from "./options.js";
import { MOVES, type Phase } from "./phases.js";
import { bringPorcupine } from "./porcupine.js";
import { startResources } from "./resources.js";
import { runPhase, type PhaseResult } from "./run-phase.js";
import { lineOf, textOf, verdictOf, type Verdict } from "./verdict.js";

const KEYS = 6;
/** Starting and ending a phase takes a few seconds, so shorter ones prove little. */
const PHASE_SECONDS = { min: 4, max: 60 };

/** Keeps the histories of the phases that have violations. */
export async function runRounds(options: ChaosOptions, stopped: AbortSignal): Promise<Verdict> {
  const folder = `${process.cwd()}/.cache/chaos/${new Date().toISOString().replaceAll(":", "-")}-${process.pid}`;
  const faketime = options.phases.some((phase) => phase.setsServerClocks)
    ? await resolveFaketime()
    : undefined;
  const porcupine = await bringPorcupine();
  const skipped: string[] = "missing" in porcupine ? [porcupine.missing] : [];
  const rounds = plan(options).filter(({ phase, set }) => {
    if (!phase.setsServerClocks) return true;
    const settable = set.kinds.every((kind) => kind.setsClock);
    if (settable && faketime !== undefined && !("missing" in faketime)) return true;
    const why =
      settable && faketime !== undefined && "missing" in faketime ? faketime.missing : "no such clock";
    const line = `Skipped: phase ${phase.name} on ${set.kinds.map(({ name }) => name).join(", ")}: ${why}`;
    if (settable && isCi()) throw new Error(`in CI a missing tool is a failure: ${line}`);
    if (!skipped.includes(line)) skipped.push(line);
    return false;
  });
  console.log(`Seed ${options.seed}; ${rounds.length} phases`);
  const loadAtStart = loadavg()[0] ?? 0;
  const resources = await startResources();
  const results: PhaseResult[] = [];
  try {
    for (const [index, { phase, set, seconds }] of rounds.entries()) {
      if (stopped.aborted) break;
      const own = `${folder}/${String(index).padStart(3, "0")}-${phase.name}`;
      mkdirSync(own, { recursive: true });
      const seen = await runPhase(
        phase,
        {
          ...set,
          clients: options.clients,
          seed: options.seed + 10_000 * index,
          folder: own,
          keys: Array.from({ length: KEYS }, (_, key) => `phase-${index}-key-${key}`),
          faketime:
            phase.setsServerClocks && faketime !== undefined && !("missing" in faketime)
              ? faketime
              : undefined,
          plant: options.plant,
          resources,
          ...(phase === MOVES ? { named: 1 } : {}),
        },
        { seconds, stopped },
      );
      const found = "missing" in porcupine ? [] : await porcupine(own);
      const result = { ...seen, violations: [...seen.violations, ...found] };
      results.push(result);
      console.log(lineOf(result));
      if (result.violations.length === 0) rmSync(own, { recursive: true, force: true });
    }
  } finally {
    await resources.stop();
  }
  const about = {
    command: options.command,
    seed: options.seed,
    loadAtStart,
    versions: resources.versions,
    skipped,
  };
  const verdict = verdictOf(about, results);
  console.log(`\n${textOf(verdict)}`);
  if (verdict.violations.length === 0) rmSync(folder, { recursive: true, force: true });
  else console.log(`The histories are in ${relative(process.cwd(), folder)}`);
  return verdict;
}

interface Round {
  readonly phase: Phase;
  readonly set: BackendSet;
  readonly seconds: number;
}

/** Every phase on every set in turn, each equally long. */
function plan({ minutes, phases, sets, moves }: ChaosOptions): readonly Round[] {
  if (moves > 0) {
    const set = { kinds: Array.from({ length: 5 }, () => volatileRedis), quorum: 3 };
    return Array.from({ length: moves }, () => ({ phase: MOVES, set, seconds: 0 }));
  }
  const seconds = 60 * minutes;
  const pairs = phases.length * sets.length;
  const all = Math.max(pairs, Math.ceil(seconds / PHASE_SECONDS.max));
  const count = Math.max(1, Math.min(all, Math.floor(seconds / PHASE_SECONDS.min)));
  return Array.from({ length: count }, (_, index) => ({
    phase: phases[index % phases.length] as Phase,
    // Shifted by one after each round of phases, so that every phase meets every set.
    set: sets[(index + Math.floor(index / phases.length)) % sets.length] as BackendSet,
    seconds: seconds / count,
  }));
}
