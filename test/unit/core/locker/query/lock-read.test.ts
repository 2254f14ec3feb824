import { describe, expect, test } from "vitest";
import { noop } from "../../../../../src/backends/noop.js";
import { createLocker, type Locker } from "../../../../../src/index.js";
import {
  ANY_DEPLOYMENT,
  createStage,
  startedClient,
  startedStage,
  type Client,
  type Stage,
} from "../stage.js";

/** Well below any timeout. */
const PROMPT_MS = 200;
const forever = (): Promise<never> => new Promise(() => undefined);

async function plant(stage: Stage, backend: number, owner: string): Promise<void> {
  await stage.session(backend).acquire({ key: "k", owner, ttlMs: 50_000, proposal: 1n });
}

function writesOf({ links }: Client): number {
  return links.reduce((sum, { calls }) => sum + Object.values(calls).reduce((a, b) => a + b) - calls.read, 0);
}

test("names the holder, its token, its start and the time that remains", async () => {
  const { stage, locker } = await startedStage({ label: "editor" });
  const page = stage.client();
  const lease = await stage.wait(locker.acquire("k", { ttlMs: 10_000, keepAlive: false }));
  await stage.time.advance(4_000);

  expect(await stage.wait(page.locker.isLocked("k"))).toBe(true);
  const holder = await stage.wait(page.locker.getHolder("k"));
  expect(holder).toMatchObject({ label: "editor", token: lease.token });
  expect(holder?.remainingMs).toBeCloseTo(6_000, -2);
  expect(page.process.wallMs() - Number(holder?.heldSince)).toBeCloseTo(4_000, -2);

  await stage.wait(lease.release());
  expect(await stage.wait(page.locker.isLocked("k"))).toBe(false);
  expect(await stage.wait(page.locker.getHolder("k"))).toBeUndefined();
  expect(writesOf(page)).toBe(0);
});

test("reads the key and the metadata record in one request to each backend", async () => {
  const { stage } = await startedStage();
  const { locker, links } = stage.client();
  await stage.wait(locker.isLocked("k"));
  await stage.time.advance(100);
  expect(links.map(({ calls }) => calls.read)).toEqual([1, 1, 1]);
});

test("sees a leader, a detached long lock and a permit's own key, but not the name of a semaphore", async () => {
  const { stage, locker } = await startedStage();
  void locker.runAsLeader("leader", {}, forever);
  await stage.wait(
    (await stage.wait(locker.acquire("order", { ttlMs: 3_600_000, keepAlive: false }))).detach(),
  );
  const permit = await stage.wait(locker.semaphore("pool", { permits: 2 }).acquire());
  await stage.time.advance(70_000);
  const answers = ["leader", "order", permit.key, "pool"].map((key) => locker.isLocked(key));
  expect(await stage.wait(Promise.all(answers))).toEqual([true, true, true, false]);
});

describe.each(["kill", "hang"] as const)("after %s", (fault) => {
  test("a minority doesn't delay the answer, even if the lock is only on a bare majority", async () => {
    const { stage, locker, links } = await startedStage({ label: "editor" });
    links[2]?.kill();
    await stage.wait(locker.acquire("k", { ttlMs: 30_000, keepAlive: false }));
    const page = stage.client();
    page.links[0]?.[fault]();

    const answers = Promise.all([
      page.locker.isLocked("k"),
      page.locker.getHolder("k"),
      page.locker.isLocked("other"),
    ]);
    expect(await stage.lasting(answers)).toBeLessThan(PROMPT_MS);
    expect(await answers).toMatchObject([
      true,
      { label: "editor", token: undefined, heldSince: expect.any(Date) },
      false,
    ]);
  });

  test("a majority makes both calls reject", async () => {
    const { stage, locker, links } = await startedStage();
    for (const link of links.slice(1)) link[fault]();
    expect(await stage.error(locker.isLocked("k"))).toMatchObject({
      code: "NO_QUORUM",
      votes: [{ vote: "free" }, { vote: "fault" }, { vote: "fault" }],
    });
    expect((await stage.error(locker.getHolder("k"))).code).toBe("NO_QUORUM");
  });
});

test("waits for a backend that is a little slower, if only its reply can expose an orphan", async () => {
  const { stage, locker, links } = await startedStage();
  await plant(stage, 0, "gone");
  links[2]?.setDelay({ toMs: [20, 20], backMs: [20, 20] });
  expect(await stage.wait(locker.isLocked("k"))).toBe(false);
});

test("doesn't guess which of two owners has the vote of a dead backend", async () => {
  const { stage, locker, links } = await startedStage();
  await Promise.all([plant(stage, 0, "one"), plant(stage, 1, "other")]);
  expect(await stage.wait(locker.getHolder("k"))).toBeUndefined();
  links[2]?.kill();
  expect(await stage.wait(locker.isLocked("k"))).toBe(true);
  expect((await stage.error(locker.getHolder("k"))).message).toContain("name different owners");
});

test("doesn't trust a backend that loses its data while the request is on its way", async () => {
  const stage = createStage();
  const [first] = stage.memoryBackends;
  const editor = await startedClient(stage);
  editor.links[2]?.kill();
  await stage.wait(editor.locker.acquire("k", { ttlMs: 30_000, keepAlive: false }));
  for (const link of editor.links) link.kill();

  const open = first?.open ?? expect.fail();
  const losingTheKey: typeof open = (deployment) => {
    const store = open(deployment);
    return {
      ...store,
      async read(keys, intent) {
        if (keys.length === 0) return store.read(keys, intent);
        await stage.time.sleep(10);
        first?.restart("lost");
        return store.read(keys, intent);
      },
    };
  };
  Object.assign(first ?? {}, { open: losingTheKey });
  const page = stage.client();
  page.links[1]?.kill();
  expect((await stage.error(page.locker.isLocked("k"))).code).toBe("QUARANTINED");
});

test("says when enough quarantines will have ended", async () => {
  const { stage, locker } = await startedStage();
  const { remainingMs } = await stage.wait(locker.admin.quarantine("b1"));
  await stage.time.advance(10_000);
  await stage.wait(locker.admin.quarantine("b2"));
  const retryAfterMs = expect.closeTo(remainingMs - 10_000, -2);
  expect(await stage.error(locker.isLocked("k"))).toMatchObject({ code: "QUARANTINED", retryAfterMs });
  await stage.time.advance(remainingMs - 9_000);
  expect(await stage.wait(locker.isLocked("k"))).toBe(false);
});

test("doesn't take too few backends for a quorum", async () => {
  const { stage } = await startedStage();
  expect((await stage.error(stage.client({ of: [0] }).locker.isLocked("k"))).code).toBe(
    "DEPLOYMENT_MISMATCH",
  );
});

test("doesn't go by a quorum of another membership", async () => {
  const stage = createStage();
  const { locker } = await startedClient(stage, { of: [0] });
  await startedClient(stage, { of: [1, 2] });
  await stage.wait(locker.acquire("k"));
  const page = stage.client();
  page.links[0]?.setDelay({ toMs: [20, 20], backMs: [20, 20] });
  expect((await stage.error(page.locker.isLocked("k"))).code).toBe("DEPLOYMENT_MISMATCH");
});

describe("on empty backends", () => {
  test("says free at once, and leaves them empty, if they can't have lost a lock", async () => {
    const stage = createStage();
    const page = stage.client();
    const answer = page.locker.isLocked("k");
    expect(await stage.lasting(answer)).toBeLessThan(PROMPT_MS);
    expect([await answer, writesOf(page)]).toEqual([false, 0]);
  });

  test("rejects if one of them is down, since that one may know the membership", async () => {
    const stage = createStage();
    const { locker, links } = stage.client();
    links[0]?.kill();
    await expect(stage.wait(locker.isLocked("k"))).rejects.toMatchObject({ code: "QUARANTINED" });
  });

  test("answers while another client bootstraps them", async () => {
    const stage = createStage();
    const [editor, page] = [stage.client(), stage.client()];
    editor.links.forEach((link, i) => link.setDelay({ toMs: [1 + 5 * i, 1 + 5 * i], backMs: [1, 1] }));
    void editor.locker.withLock("other", () => undefined);
    const answers = Array.from({ length: 80 }, (_, ms) =>
      stage.time.sleep(ms).then(() => page.locker.isLocked("k")),
    );
    expect(new Set(await stage.wait(Promise.all(answers)))).toEqual(new Set([false]));
  });

  test("rejects after a restart of all of them under a holder", async () => {
    const stage = createStage();
    const { locker } = await startedClient(stage, { waitMs: 10_000 });
    await stage.wait(locker.acquire("k", { ttlMs: 30_000, keepAlive: false }));
    for (const backend of stage.memoryBackends) backend.restart("lost");
    expect((await stage.error(stage.client().locker.isLocked("k"))).code).toBe("QUARANTINED");
  });

  test("rejects for as long as a lease from before their restart may be valid", async () => {
    const stage = createStage();
    for (const backend of stage.memoryBackends) backend.restart("lost");
    const page = stage.client();
    expect((await stage.error(page.locker.isLocked("k"))).message).toContain("may have lost locks");
    await stage.time.advance(ANY_DEPLOYMENT.quarantineMs);
    expect([await stage.wait(page.locker.isLocked("k")), writesOf(page)]).toEqual([false, 0]);
  });
});

test("noop() has no locks", async () => {
  await using locker = createLocker({ backends: [noop({ quiet: true })] });
  expect(await locker.withLock("k", () => locker.isLocked("k"))).toBe(false);
});

type Question = (locker: Locker, options: { signal?: AbortSignal }) => Promise<unknown>;

describe.each<[string, Question]>([
  ["isLocked", (locker, options) => locker.isLocked("k", options)],
  ["getHolder", (locker, options) => locker.getHolder("k", options)],
  ["inspect", (locker, options) => locker.admin.inspect("k", options)],
  ["list", async (locker, options) => locker.admin.list(options)[Symbol.asyncIterator]().next()],
])("%s", (_, ask) => {
  test.each(["ABORTED", "CLOSED"])(
    "rejects at once with %s, whether it is sent, queued or new",
    async (code) => {
      const { stage, locker, links } = await startedStage();
      for (const link of links) link.hang();
      const controller = new AbortController();
      const codeOf = (): Promise<unknown> =>
        ask(locker, { signal: controller.signal }).catch((error: { code: string }) => error.code);
      const pending = Array.from({ length: 100 }, codeOf);
      await stage.time.advance(10);

      if (code === "ABORTED") controller.abort();
      else void locker.close();
      const codes = Promise.all([...pending, codeOf()]);
      expect(await stage.lasting(codes)).toBe(0);
      expect(new Set(await codes)).toEqual(new Set([code]));
    },
  );

  test.each([{ signal: "stop" }, { waitMs: 5 }, null])("rejects the options %j", async (options) => {
    const { locker } = createStage().client();
    await expect(ask(locker, options as never)).rejects.toMatchObject({ code: "INVALID_OPTION" });
  });
});

test.each(["isLocked", "getHolder"] as const)("%s rejects a list of keys", async (call) => {
  const { locker } = createStage().client();
  await expect(locker[call](["a", "b"] as never)).rejects.toMatchObject({ code: "INVALID_KEY" });
});
