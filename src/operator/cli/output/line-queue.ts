/** Writes lines in order, and never makes its caller wait for the reader. */

/** Beyond this many waiting lines, the oldest are dropped. The last ones say how the run has ended. */
const MAX_LINES = 1_000;

export interface LineSink {
  /** Resolves when the reader has taken the lines, or has gone. Never rejects. */
  write(lines: readonly string[]): Promise<void>;
  /** May push a line, which takes the place of those that were dropped. */
  onDropped(count: number): void;
}

export class LineQueue {
  readonly #sink: LineSink;
  readonly #waiting: string[] = [];
  #dropped = 0;
  #writing: Promise<void> | undefined;

  constructor(sink: LineSink) {
    this.#sink = sink;
  }

  push(line: string): void {
    if (this.#waiting.push(line) > MAX_LINES) {
      this.#waiting.shift();
      this.#dropped++;
    }
    this.#writing ??= this.#writeAll();
  }

  /** Resolves when no line is left. */
  async written(): Promise<undefined> {
    await this.#writing;
  }

  async #writeAll(): Promise<void> {
    while (this.#waiting.length > 0) await this.#sink.write(this.#takeWaiting());
    this.#writing = undefined;
  }

  #takeWaiting(): readonly string[] {
    const lines = this.#waiting.splice(0);
    if (this.#dropped > 0) this.#sink.onDropped(this.#dropped);
    this.#dropped = 0;
    return [...this.#waiting.splice(0), ...lines];
  }
}
