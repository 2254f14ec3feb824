/** Runs tests in a separate process, with one rule removed from the source. */
import { execFile } from "node:child_process";
import type { Edit } from "./edit.js";

/** As the JSON reporter of Vitest writes it. */
interface Report {
  readonly testResults: readonly {
    readonly assertionResults: readonly {
      readonly title: string;
      readonly status: string;
      readonly failureMessages: readonly string[];
    }[];
  }[];
}

/**
 * The titles of the tests that failed. An edit that does not fit fails a whole file, and so none of its
 * tests.
 */
export async function failedWith(...args: Parameters<typeof failuresWith>): Promise<readonly string[]> {
  return (await failuresWith(...args)).map(({ title }) => title);
}

export async function failuresWith(
  edits: readonly Edit[],
  only: readonly string[],
  variables: Readonly<Record<string, string>> = {},
): Promise<readonly { readonly title: string; readonly message: string }[]> {
  const args = ["node_modules/vitest/vitest.mjs", "run", "--reporter", "json", ...only];
  const env = { ...process.env, ...variables, QL_PLANTED: JSON.stringify(edits) };
  const said = await new Promise<string>((resolve) => {
    execFile(process.execPath, args, { env, maxBuffer: 1e8 }, (_, stdout) => resolve(stdout));
  });
  const { testResults } = JSON.parse(said.slice(said.indexOf('{"numTotal'))) as Report;
  const results = testResults.flatMap(({ assertionResults }) => assertionResults);
  return results
    .filter(({ status }) => status === "failed")
    .map(({ title, failureMessages }) => ({ title, message: failureMessages.join() }));
}
