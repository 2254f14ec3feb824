/**
 * Makes a server persist its data after `change-servers`. Otherwise a restart could load an older snapshot,
 * and bring back the old membership.
 *
 * We use BGSAVE, because SAVE blocks the server. We also only do so if the server has or takes snapshots
 * anyway. On any other server we would create a file that is never updated, and that every restart would
 * load.
 */
import { BackendError } from "../../core/errors/errors.js";
import { orDenied } from "../../core/store/backend-errors.js";
import { texts, type ScriptRunner } from "./script-runner.js";
import { infoFields, type Field } from "./info.js";

export class Snapshot {
  readonly #runner: Pick<ScriptRunner, "backend" | "command">;
  /** The `run_id` of the process that is writing our snapshot. */
  #startedOn: string | undefined;

  constructor(runner: Pick<ScriptRunner, "backend" | "command">) {
    this.#runner = runner;
  }

  /** See `Store.save`. */
  async save({ dryRun = false }: { readonly dryRun?: boolean } = {}): Promise<boolean> {
    const field = infoFields(String(await this.#runner.command("INFO")));
    // The append-only file is synced within about a second.
    if (field("aof_enabled") === "1") return true;

    const isSaving = field("rdb_bgsave_in_progress") === "1";
    const runId = field("run_id") ?? "";
    if (this.#startedOn === runId) {
      if (isSaving) return false;
      this.#startedOn = undefined;
      if (field("rdb_last_bgsave_status") === "ok") return true;
      throw this.#refused("it could not write its snapshot. Check its log, and then run BGSAVE on it");
    }

    if (!(await this.#needsSnapshot(field))) return true;
    if (dryRun) return false;
    // A snapshot that is already being written may have the previous membership.
    if (!isSaving && (await this.#start())) this.#startedOn = runId;
    return false;
  }

  async #needsSnapshot(field: Field): Promise<boolean> {
    const [, savePoints] = texts(await this.#runner.command("CONFIG", "GET", "save").catch(ifForbidden([])));
    const hasSnapshot = hasOldSnapshot(field);

    if (savePoints === "" && hasSnapshot === true) {
      throw this.#refused(
        "snapshots are disabled, but it has an old snapshot that a restart would load. Delete that file",
      );
    }
    if (savePoints !== undefined) return savePoints !== "";

    // Managed services forbid CONFIG. If there is no snapshot yet, any later one has the new membership.
    if (hasSnapshot !== undefined) return hasSnapshot;
    // A provider that also forbids BGSAVE decides by itself when to save, so an operator could do nothing.
    if (!(await this.#mayStart())) return false;
    throw this.#refused(
      "it forbids CONFIG GET, so we can't tell whether it takes snapshots. If it does, run BGSAVE on it",
    );
  }

  /** False if the snapshot has only been scheduled. */
  async #start(): Promise<boolean> {
    return /started/.test(String(await this.#runner.command("BGSAVE", "SCHEDULE")));
  }

  /** An invalid argument shows whether BGSAVE is allowed, without running it. */
  #mayStart(): Promise<boolean> {
    return this.#runner.command("BGSAVE", "NEVER").then(
      () => true,
      (error: unknown) =>
        (error instanceof BackendError && error.code === "BACKEND_REFUSED") || ifForbidden(false)(error),
    );
  }

  #refused(detail: string): BackendError {
    return new BackendError("BACKEND_REFUSED", { backend: this.#runner.backend, detail });
  }
}

/** Undefined if the server may have loaded one at its start, which Redis 6 doesn't report. */
function hasOldSnapshot(field: Field): boolean | undefined {
  const saves = field("rdb_saves");
  if (saves !== undefined) return saves !== "0" || Number(field("rdb_last_load_keys_loaded")) > 0;
  const hasSaved = field("rdb_bgsave_in_progress") === "1" || Number(field("rdb_last_bgsave_time_sec")) >= 0;
  return hasSaved ? true : undefined;
}

function ifForbidden<T>(value: T): (error: unknown) => T {
  return orDenied(value, "BACKEND_UNSUPPORTED");
}
