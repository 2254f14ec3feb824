import { expect, test } from "vitest";
import { LineQueue } from "../../../../../src/operator/cli/output/line-queue.js";

test("a full queue drops its oldest lines, says so in their place, and keeps the order", async () => {
  const written: string[] = [];
  let startReading = (): void => undefined;
  const reading = new Promise<void>((resolve) => (startReading = resolve));
  const queue: LineQueue = new LineQueue({
    write: (lines) => reading.then(() => void written.push(...lines)),
    onDropped: (count) => queue.push(`${count} dropped`),
  });
  const lines = Array.from({ length: 1_500 }, (_, i) => `line ${i}`);
  for (const line of lines) queue.push(line);

  startReading();
  await queue.written();
  expect(written).toEqual(["line 0", "499 dropped", ...lines.slice(500)]);
});
