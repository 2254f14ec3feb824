/**
 * Our connections copy the options of the user's client, but not a later SELECT or USE. We would lock in one
 * database while the user, and the URLs on other hosts, name another. So such a client is refused.
 */
import { BackendError } from "../../core/errors/errors.js";
import { withTimeout } from "./with-timeout.js";

/**
 * The user's connection may be busy for hours, as with BLPOP, and that must not keep anybody from locking.
 */
const MAX_ASK_MS = 500;

export class SelectedDatabase {
  readonly #backend: string;
  readonly #configured: string;
  #selected: string;
  #asking: Promise<void> | undefined;

  constructor(backend: string, configured: string) {
    this.#backend = backend;
    this.#configured = configured;
    this.#selected = configured;
  }

  /** Undefined keeps what was known before. */
  record(selected: string | undefined): void {
    this.#selected = selected ?? this.#selected;
  }

  /** Records the answer whenever it comes, but only waits briefly, and never has two questions open. */
  ask(question: () => Promise<string | undefined>): Promise<void> {
    const answered = (): Promise<void> =>
      question()
        .then((selected) => this.record(selected))
        .finally(() => (this.#asking = undefined));
    // A client that is closed, or may not ask, leaves us with its options.
    this.#asking ??= withTimeout({ backend: this.#backend, timeoutMs: MAX_ASK_MS }, answered).catch(
      () => undefined,
    );
    return this.#asking;
  }

  assertConfigured(): void {
    if (this.#selected === this.#configured) return;
    throw new BackendError("BACKEND_UNSUPPORTED", {
      backend: this.#backend,
      detail: `its client has selected the database ${this.#selected}, which isn't the one in its options`,
      remedy: "name the database in the client's URL or options, instead of switching to it",
    });
  }
}
