/** Nobody runs `init` here. `restarts.slow.test.ts` has the servers that aren't durable. */
import { expect } from "vitest";
import type { ServerName } from "../../../../scripts/servers.mjs";
import { test } from "../../../support/kit.js";
import { describeWithAllServers, describeWithServer } from "../../../support/servers/needs.js";
import { textCall } from "../../../support/servers/text-call.js";
import { expectPromptFirstLocks, lockerOn, MIXED, startAll } from "./kit.js";

const DEFAULT_SETTINGS = {};
const PAGE = "x".repeat(200_000);

for (const names of [MIXED, ["postgres"], ["etcd-3.5"]] satisfies (readonly ServerName[])[]) {
  await describeWithAllServers(names, `new servers (${names.join(", ")})`, () => {
    test("grant the first locks of ten replicas without a wait", async ({ after, locker }) => {
      await expectPromptFirstLocks(await startAll(names, after), { after, locker }, DEFAULT_SETTINGS);
    });
  });
}

await describeWithAllServers(MIXED, "a new mixed quorum", () => {
  test("starts although its memcached evicts constantly", async ({ after, locker }) => {
    const others = await startAll(MIXED.slice(0, 2), after);
    const [cache = expect.fail("no server")] = await startAll(MIXED.slice(2), after, ["-m", "4"]);
    let pages = 0;
    const addPage = (): Promise<unknown> =>
      textCall(
        { port: cache.port, timeoutMs: 5_000, end: "\r\n" },
        `set page:${++pages} 0 0 ${PAGE.length}\r\n${PAGE}\r\n`,
      );
    for (let i = 0; i < 60; i++) await addPage();

    const client = await lockerOn([...others, cache], { after, locker }, DEFAULT_SETTINGS);
    const first = client.locker.tryAcquire("job");
    const settled = new AbortController();
    void Promise.allSettled([first]).then(() => settled.abort());
    while (!settled.signal.aborted) await addPage();
    expect(await first).toBeDefined();
  });
});

await describeWithServer("redis-7", "servers that have just started", (name) => {
  test("make the first lock wait once, with one warning that says why", async ({ after, locker }) => {
    const servers = await startAll([name, name, name], after);
    const first = await lockerOn(servers, { after, locker });
    await first.locker.acquire("job");
    expect(first.warnings).toEqual([
      expect.stringMatching(/^LONG_WAIT: .*may have lost locks.*quorum-lock init/),
    ]);

    const second = await lockerOn(servers, { after, locker });
    expect(await second.locker.tryAcquire("other")).toBeDefined();
    expect(second.warnings).toEqual([]);
  });
});
