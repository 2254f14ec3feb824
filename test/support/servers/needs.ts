// Tests that need a real server. Without it they fail in CI; elsewhere they are skipped with a remedy.
import { describe, expect, test, TestRunner } from "vitest";
import { isCi, resolveServer, type ServerName } from "../../../scripts/servers.mjs";
import { nightlyServers } from "../../../scripts/servers/recipes.mjs";
import { addToSummary } from "../summary.js";
import { whyNotInContainers } from "./not-in-containers.js";

/** A server. `{ nightly: name }` keeps the tests out of CI, even if CI has that server. */
type Need<Name extends ServerName = ServerName> = Name | { readonly nightly: Name };

/**
 * Like `describe`, for tests of a real server. Use it with `await` at the top level of a test file. The first
 * search for a server may take seconds, and counts in no test's time limit.
 */
export function describeWithServer(
  need: Need,
  title: string,
  define: (server: ServerName) => void,
): Promise<void> {
  return describeWithAllServers([need], title, () => define(nameOf(need)));
}

/** Like {@link describeWithServer}, for tests that need several servers together. */
export async function describeWithAllServers(
  needs: readonly Need[],
  title: string,
  define: () => void,
): Promise<void> {
  const names = needs.map(nameOf);
  const fullTitle = `${title} [${names.join(", ")}]`;
  const tags = tagsOf(needs);
  // Don't fetch a server whose tests won't run.
  if (tags.length > 0 && !TestRunner.matchesTags(tags))
    return void describe.skip(fullTitle, { tags }, define);

  const found = await Promise.all(names.map(resolveServer));
  const obstacle = whyNotInContainers(expect.getState().testPath ?? "");
  const missing = found.flatMap((each) => {
    if ("missing" in each) return [each.missing];
    const isUnfit = each.origin === "docker" && obstacle !== undefined;
    return isUnfit ? [`${each.name} is only available as a container, but ${obstacle}.`] : [];
  });

  if (missing.length === 0) {
    describe(fullTitle, { tags }, define);
  } else if (isCi()) {
    describe(fullTitle, { tags }, () => {
      test("has the server it needs", () => {
        throw new Error(`in CI a missing server is a failure: ${missing.join("\n")}`);
      });
    });
  } else {
    addToSummary("skipped", fullTitle);
    for (const line of missing) addToSummary("missing", line);
    describe.skip(fullTitle, { tags }, define);
  }
}

/** Like {@link describeWithServer}, once for each of several products or versions. */
export async function describeWithServers<Name extends ServerName>(
  needs: readonly Need<Name>[],
  title: string,
  define: (server: Name) => void,
): Promise<void> {
  for (const need of needs) await describeWithServer(need, title, () => define(nameOf(need)));
}

/** The tags of a test that uses these servers. CI doesn't fetch all of them. */
export function tagsOf(needs: readonly Need[]): string[] {
  return needs.some((need) => typeof need !== "string" || nightlyServers.has(need)) ? ["nightly"] : [];
}

function nameOf<Name extends ServerName>(need: Need<Name>): Name {
  return typeof need === "string" ? need : need.nightly;
}
