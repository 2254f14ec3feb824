/**
 * Makes a server persist its data after a reconfiguration. Otherwise a restart could load an older snapshot, and
 * bring back a membership that is no longer in effect.
 *
 * We use BGSAVE, because SAVE blocks the server. We also only do so if the server takes snapshots anyway. On any
 * other server we would create a file that is never updated, and that every restart would load.
 */
import { BackendError } from "../../errors/errors.js";
import { texts, type ScriptRunner } from "./connection.js";

export class Snapshot {
  readonly #runner: Pick<ScriptRunner, "backend" | "command">;
  /** The sequence number of the first snapshot that starts after the first call of `save`. */
  #awaited: number | undefined;

  constructor(runner: Pick<ScriptRunner, "backend" | "command">) {
    this.#runner = runner;
  }

  /** See `Store.save`. */
  async save(): Promise<boolean> {
    const info = String(await this.#runner.command("INFO", "persistence"));
    const number = (name: string): number => Number(new RegExp(`^${name}:(\\d+)`, "m").exec(info)?.[1] ?? 0);
    // The append-only file is synced within about a second.
    if (number("aof_enabled") === 1) return true;

    const started = number("rdb_saves");
    const isSaving = number("rdb_bgsave_in_progress") === 1;
    // The count starts over if the server restarts.
    const isFirst = this.#awaited === undefined || started + 1 < this.#awaited;
    if (isFirst && !(await this.#takesSnapshots())) {
      if (started === 0 && number("rdb_last_load_keys_loaded") === 0) return true;
      throw this.#refused(
        "snapshots are disabled, but it has an old snapshot that a restart would load. Delete that file",
      );
    }

    const awaited = isFirst ? started + 1 : (this.#awaited as number);
    const isDone = started > awaited || (started === awaited && !isSaving);
    this.#awaited = isDone ? undefined : awaited;
    if (isDone && !/^rdb_last_bgsave_status:ok/m.test(info)) {
      throw this.#refused("it could not write its snapshot. Check its log, and then run BGSAVE on it");
    }
    if (!isDone && !isSaving) await this.#runner.command("BGSAVE", "SCHEDULE");
    return isDone;
  }

  async #takesSnapshots(): Promise<boolean> {
    const [, savePoints] = texts(await this.#runner.command("CONFIG", "GET", "save"));
    if (savePoints === undefined) throw this.#refused("it does not report whether snapshots are enabled");
    return savePoints !== "";
  }

  #refused(what: string): BackendError {
    return new BackendError("BACKEND_REFUSED", { backend: this.#runner.backend, what });
  }
}
