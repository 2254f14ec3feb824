/** A job's result may be an access token, so code can read it, but no log may show it. */
import { once } from "node:events";
import { format } from "node:util";
import { pino } from "pino";
import { expect, onTestFinished, test } from "vitest";
import { memory } from "../../../../src/backends/memory.js";
import { createLocker, type Locker } from "../../../../src/index.js";

const SECRET = "s3cret";
const returnLate = ({ signal }: { readonly signal: AbortSignal }) => once(signal, "abort").then(() => SECRET);

test.for<[string, (locker: Locker) => Promise<unknown>, object]>([
  [
    "a lost lease",
    (locker) =>
      locker.withLock("k", (lease) => Promise.all([returnLate(lease), locker.close()]).then(() => SECRET)),
    { code: "LEASE_LOST", result: SECRET },
  ],
  [
    "a timeout",
    (locker) => locker.withLock("k", { callbackTimeoutMs: 1 }, returnLate),
    { code: "TIMEOUT", result: SECRET },
  ],
  [
    "a result in place of the job",
    (locker) => locker.withLock("k", {}, SECRET as never),
    { code: "INVALID_OPTION" },
  ],
])("neither the error nor the events of %s show the result", async ([, call, expected]) => {
  const lines: string[] = [];
  const logger = pino({ level: "trace" }, { write: (line) => void lines.push(line) });
  const locker = createLocker({ backends: [memory()], logger });
  onTestFinished(async () => void (await locker.close()));
  for (const name of ["lost", "warning"] as const)
    locker.on(name, (event) => void lines.push(format("%o", event)));

  const err = await call(locker).catch((error: unknown) => error);
  logger.error({ err });
  lines.push(format("%o %j", err, err));

  expect(err).toMatchObject(expected);
  expect(lines.join()).not.toContain(SECRET);
});
