/** What `openLocker` does with the settings that real servers store. */
import { expect } from "vitest";
import { openLocker, type OpenLockerOptions } from "../../../../src/config/index.js";
import type { Locker } from "../../../../src/index.js";
import { eventually, IN_TIME_MS, test, timed, type Kit } from "../../../support/kit.js";
import { describeWithServer } from "../../../support/servers/needs.js";

async function open(
  urls: readonly string[],
  after: Kit["after"],
  options: OpenLockerOptions = {},
): Promise<Locker> {
  const locker = await openLocker({ file: false, env: {}, backends: urls, ...options });
  after(() => locker.close());
  return locker;
}

await describeWithServer("redis-7", "openLocker", () => {
  test("rejects if the servers store other settings, and changes nothing on them", async ({
    servers,
    after,
  }) => {
    const three = await servers(3);
    const urls = three.map(({ url }) => url);
    const old = await open(urls, after);
    expect(await three[0]?.cli("DBSIZE")).toBe(0);
    await old.admin.bootstrap();
    await old.close();

    const mismatch = { code: "DEPLOYMENT_MISMATCH", message: expect.stringContaining("maxValidityMs 30000") };
    await expect(open(urls, after, { maxValidityMs: 10_000 })).rejects.toMatchObject(mismatch);
    await expect(open(urls, after, { restartGuard: "off" })).rejects.toMatchObject({
      ...mismatch,
      message: expect.stringContaining('restartGuard "on"'),
    });
    await eventually("its connections are closed", async () =>
      String(await three[0]?.cli("INFO", "clients")).includes("connected_clients:1\r"),
    );

    await three[2]?.kill();
    await expect(open(urls, after, { maxValidityMs: 10_000 })).rejects.toMatchObject(mismatch);
    expect(await (await open(urls, after)).withLock("job", () => "locked")).toBe("locked");
  });

  test("resolves if the servers are down, and leaves their faults for the locker to report", async ({
    servers,
    after,
  }) => {
    const [down, frozen] = await servers(2);
    await down?.kill();
    await frozen?.freeze();
    const { ms, value: locker } = await timed(open([`${down?.url}?name=down`, `${frozen?.url}`], after));
    expect(ms).toBeLessThan(IN_TIME_MS);

    const faulty: string[] = [];
    locker?.on("backendError", ({ backend }) => faulty.push(backend));
    locker?.on("warning", () => undefined);
    await expect(locker?.acquire("job", { waitMs: 500 })).rejects.toMatchObject({ code: "NO_QUORUM" });
    expect(faulty).toContain("down");
  });
});
