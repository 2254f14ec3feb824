/** The example of a readiness endpoint, in a process that has no logger and takes no locks. */
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { expect, vi } from "vitest";
import { sendReadiness } from "../../../examples/operating/readiness.js";
import { openLocker } from "../../../src/config/index.js";
import { captureWarnings } from "../../support/capture-warnings.js";
import { initServers } from "../../support/init-servers.js";
import { eventually, test } from "../../support/kit.js";
import { describeWithAllServers } from "../../support/servers/needs.js";

await describeWithAllServers(["redis-7"], "the readiness endpoint", () => {
  test("follows the quorum through a full and a dead server", async ({ server, after }) => {
    const [full, dead, healthy] = await Promise.all([server(), server(), server()]);
    const backends = [full.url, dead.url, healthy.url];
    await initServers(backends);
    await full.cli("CONFIG", "SET", "maxmemory", 1);

    const warnings = captureWarnings(/^(BACKEND_NOT_VOTING|QUORUM_LOST)/);
    const locker = await openLocker({ backends });
    after(() => locker.close());
    const log = vi.spyOn(console, "warn").mockReturnValue();
    after(() => log.mockRestore());
    const http = createServer((_, response) => sendReadiness(locker, response)).listen(0, "127.0.0.1");
    after(() => http.close());
    await once(http, "listening");
    const probe = async (): Promise<string> => {
      const response = await fetch(`http://127.0.0.1:${(http.address() as AddressInfo).port}`);
      return `${response.status} ${await response.text()}`;
    };

    expect(await probe()).toBe("200 ready");
    await eventually(
      "the full server is faulty",
      async () => locker.status().backends[0]?.state === "faulty",
    );

    await dead.kill();
    await eventually("unready", async () => (await probe()) === "503 not ready");
    expect(log.mock.calls[0]?.[0]).toContain("it is out of memory");

    await full.cli("CONFIG", "SET", "maxmemory", 0);
    await eventually("ready again", async () => (await probe()) === "200 ready");
    expect(locker.status().backends.map(({ state }) => state)).toEqual(["voting", "faulty", "voting"]);
    expect(warnings).toEqual([
      expect.stringContaining(`${full.port} is not granting locks: it is out of memory`),
      expect.stringContaining(`${dead.port} is not granting locks`),
      expect.stringContaining("locking has stopped"),
    ]);
  });
});
