/** A rolling upgrade, as the older version sees it. */
import { describe, expect, test } from "vitest";
import type { Backend } from "../../../../src/core/store/backend.js";
import { READ_ONLY } from "../../../../src/core/session/session-metadata.js";
import { ANY_DEPLOYMENT, startedStage } from "../locker/stage.js";

const NEWER = expect.stringContaining("newer version of quorum-lock");

/** Three servers are in use. `rewrite` then plays the newer version on the first `count` of them. */
async function upgraded(count: number, rewrite: (backend: Backend) => Promise<unknown>) {
  const { stage, locker } = await startedStage();
  await stage.wait(locker.close());

  const newer = stage.memoryBackends.slice(0, count);
  for (const backend of newer) await rewrite(backend);
  const stored = async () => {
    const reads = await Promise.all(newer.map((each) => each.open(ANY_DEPLOYMENT).read([], READ_ONLY)));
    return reads.map(({ metadata }) => metadata?.value);
  };
  const older = stage.client();
  return { locker: older.locker, until: stage.wait, stored, before: await stored() };
}

describe.each([
  ["a higher version", /^ql1/, "ql2"],
  ["an unknown durability", / \w\./, " x."],
])("a metadata record with %s", (_, pattern, replacement) => {
  async function rewrite(backend: Backend): Promise<unknown> {
    const store = backend.open(ANY_DEPLOYMENT);
    const { metadata, origin } = await store.read([], READ_ONLY);
    return store.swapMetadata(
      String(metadata?.value).replace(pattern, replacement),
      metadata?.version,
      origin,
    );
  }

  test.for([1, 3])("stops locks and init if it is on %i servers", async (count) => {
    const { locker, until, stored, before } = await upgraded(count, rewrite);
    for (const call of [() => locker.acquire("k"), () => locker.admin.bootstrap()]) {
      await expect(until<unknown>(call())).rejects.toMatchObject({
        code: "DEPLOYMENT_MISMATCH",
        message: NEWER,
      });
    }
    expect(await stored()).toEqual(before);
  });
});
