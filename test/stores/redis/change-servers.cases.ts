/** The tests of `change-servers.test.ts` that `nightly/versions.test.ts` repeats on other servers. */
import { expect } from "vitest";
import type { ServerName } from "../../../scripts/servers.mjs";
import { parseMetadata } from "../../../src/core/protocol/metadata.js";
import type { Stamp } from "../../../src/core/protocol/stamp.js";
import type { RunningRedis } from "../../tools/servers/redis-server.js";
import { backendsOn, test } from "../../tools/kit.js";

export const QUICK = { maxValidityMs: 1_000, clockSkewMs: 0 } as const;
export const SNAPSHOTS = ["--save", "3600", "1"];

export function itSavesStamps(names: readonly ServerName[]): void {
  test.for(names)(
    "has each %s save its stamp, also one that was removed",
    async (server, { servers, client, locker }) => {
      const three = await servers(3, { server, args: SNAPSHOTS });
      await locker({ ...QUICK, backends: backendsOn(three.slice(0, 1), client) }).withLock(
        "a",
        () => undefined,
      );
      await locker({ ...QUICK, backends: backendsOn(three, client) }).admin.changeServers();
      for (const server of three) {
        await server.restart("kept");
        expect((await stampOn(server))?.servers).toHaveLength(3);
      }

      const two = locker({ ...QUICK, backends: backendsOn(three.slice(0, 2), client) });
      await two.admin.changeServers({ remove: backendsOn(three.slice(2), client) });
      for (const server of three) await server.restart("kept");
      expect(await Promise.all(three.map(stampOn))).toMatchObject([
        { servers: [expect.any(String), expect.any(String)], isRetired: false },
        { servers: [expect.any(String), expect.any(String)], isRetired: false },
        { isRetired: true },
      ]);
    },
  );
}

export async function stampOn(server: RunningRedis): Promise<Stamp | undefined> {
  return parseMetadata(String(await server.cli("GET", "ql:meta")))?.stamp;
}
