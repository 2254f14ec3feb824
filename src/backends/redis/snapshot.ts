/**
 * Has a server write its data to disk. Otherwise a restart could bring back a set of servers that does not decide any
 * more. Never by SAVE, which blocks the server, and only where the server makes snapshots by itself: elsewhere a file
 * would come to be that brings old data back.
 */
import { BackendError } from "../../errors/errors.js";
import { texts, type ScriptRunner } from "./connection.js";

export class Snapshot {
  readonly #runner: Pick<ScriptRunner, "backend" | "command">;
  /** The number of the first snapshot that begins after the first call. */
  #awaited: number | undefined;

  constructor(runner: Pick<ScriptRunner, "backend" | "command">) {
    this.#runner = runner;
  }

  /** As `Store.save`. */
  async save(): Promise<boolean> {
    const info = String(await this.#runner.command("INFO", "persistence"));
    const number = (name: string): number => Number(new RegExp(`^${name}:(\\d+)`, "m").exec(info)?.[1] ?? 0);
    // The append-only file has it within about a second.
    if (number("aof_enabled") === 1) return true;
    const begun = number("rdb_saves");
    const isSaving = number("rdb_bgsave_in_progress") === 1;
    // The count begins anew with the server.
    const isFirst = this.#awaited === undefined || begun + 1 < this.#awaited;
    if (isFirst && !(await this.#savesByItself())) {
      if (begun === 0 && number("rdb_last_load_keys_loaded") === 0) return true;
      throw this.#refused(
        "it makes no snapshots, but has an old one, which a restart loads. Delete that file",
      );
    }
    const awaited = isFirst ? begun + 1 : (this.#awaited as number);
    const isDone = begun > awaited || (begun === awaited && !isSaving);
    this.#awaited = isDone ? undefined : awaited;
    if (isDone && !/^rdb_last_bgsave_status:ok/m.test(info)) {
      throw this.#refused("it could not write its snapshot, see its log. Then run BGSAVE there");
    }
    if (!isDone && !isSaving) await this.#runner.command("BGSAVE", "SCHEDULE");
    return isDone;
  }

  async #savesByItself(): Promise<boolean> {
    const [, savePoints] = texts(await this.#runner.command("CONFIG", "GET", "save"));
    if (savePoints === undefined) throw this.#refused("it does not tell whether it makes snapshots");
    return savePoints !== "";
  }

  #refused(what: string): BackendError {
    return new BackendError("BACKEND_REFUSED", { backend: this.#runner.backend, what });
  }
}
