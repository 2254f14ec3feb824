/** A callback that blocks the event loop for longer than its lease, in a process of its own. */
import { spawn } from "node:child_process";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";
import { expect } from "vitest";
import { openLocker } from "../../../../src/config/index.js";
import { initServers } from "../../../support/init-servers.js";
import { test } from "../../../support/kit.js";
import { describeWithServer } from "../../../support/servers/needs.js";

const SCRIPT = fileURLToPath(new URL("blocked-process.mjs", import.meta.url));
const TTL_MS = 3_000;

await describeWithServer("redis-7", "a callback that blocks the event loop", () => {
  test("loses its lock to a holder with a higher token, and its error says why", async ({
    server,
    after,
  }) => {
    const { url } = await server();
    await initServers([url]);
    const blocked = spawn(process.execPath, [SCRIPT, url, String(TTL_MS)], {
      stdio: ["pipe", "pipe", "inherit"],
    });
    after(() => blocked.kill("SIGKILL"));
    const lines = createInterface({ input: blocked.stdout })[Symbol.asyncIterator]();
    const nextLine = async (): Promise<unknown> => JSON.parse(String((await lines.next()).value));
    const staleToken = Number(await nextLine());

    await using other = await openLocker({ file: false, env: {}, backends: [url] });
    const next = await other.acquire("report");
    expect(next.token).toBeGreaterThan(staleToken);

    blocked.stdin.end();
    expect(await nextLine()).toEqual({
      code: "LEASE_LOST",
      message: expect.stringMatching(/event loop was blocked .* for at least \d/),
    });
  });
});
