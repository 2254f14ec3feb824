/** A flush leaves memcached's process and uptime as they were. Only its count of flushes shows the loss. */
import { expect } from "vitest";
import { acquire, BOB, grant } from "../../support/kit.js";
import { describeWithServer } from "../../support/servers/needs.js";
import { textCall } from "../../support/servers/text-call.js";
import { test, TTL_MS } from "./memcached/kit.js";

const say = ({ port }: { readonly port: number }, text: string, end = "\r\n"): Promise<string> =>
  textCall({ port, timeoutMs: 5_000, end }, `${text}\r\n`);

await describeWithServer("memcached-1.6.38", "flush_all counts as a loss", () => {
  test("so the blank server doesn't pass for one that was never used", async ({ server, inService }) => {
    const running = await server("memcached-1.6.38");
    const session = await inService(running);
    await say(running, "flush_all");

    expect(await session.status()).toMatchObject({ kind: "blank", intactMs: undefined });
  });

  test("even if the metadata record survives it", async ({ server, inService }) => {
    const running = await server("memcached-1.6.38");
    const session = await inService(running);
    await grant(session, "k", { ttlMs: TTL_MS });
    const [, metadata = ""] = (await say(running, "get ql:meta", "END\r\n")).split("\r\n");
    await say(running, "flush_all");
    await say(running, `set ql:meta 0 0 ${metadata.length}\r\n${metadata}`);

    expect((await acquire(session, "k", { ttlMs: TTL_MS, owner: BOB })).kind).toBe("quarantined");
  });
});
