/** Runs `npm run spec` for tests. */
import { execFile } from "node:child_process";
import { fileURLToPath, pathToFileURL } from "node:url";
import { describe, test } from "vitest";
import { isCi } from "../../../scripts/servers.mjs";
import { bringTlc } from "../../../scripts/servers/tlc.mjs";
import { addToSummary } from "../../support/summary.js";

export const ROOT: string = fileURLToPath(new URL("../../..", import.meta.url));

/** Like `describe`. Without TLC the tests fail in CI, and are skipped elsewhere. */
export async function describeWithTlc(title: string, define: () => void): Promise<void> {
  const missing = await bringTlc().then(
    () => undefined,
    (error: Error) => error,
  );
  if (missing === undefined) describe(title, define);
  else if (isCi()) {
    test(title, () => {
      throw missing;
    });
  } else {
    addToSummary("skipped", missing.message);
    describe.skip(title, define);
  }
}

/** `dist`: the folder of the built library. */
export function spec(
  words: readonly string[],
  dist = `${ROOT}dist/`,
): Promise<{ readonly passed: boolean; readonly said: string }> {
  const env = { ...process.env, QL_DIST: pathToFileURL(dist).href };
  return new Promise((resolve) => {
    execFile(
      process.execPath,
      [`${ROOT}spec/check.mjs`, ...words],
      { env, maxBuffer: 2 ** 28 },
      (error, stdout, stderr) => resolve({ passed: error === null, said: stdout + stderr }),
    );
  });
}
