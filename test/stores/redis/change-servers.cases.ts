/** The tests of `change-servers.test.ts` that `nightly/versions.test.ts` repeats on other servers. */
import { expect } from "vitest";
import type { ServerName } from "../../../scripts/servers.mjs";
import type { RunningRedis } from "../../tools/servers/redis-server.js";
import { backendsOn, test } from "../../tools/kit.js";

export const QUICK = { maxValidityMs: 1_000, clockSkewMs: 0 } as const;
export const SNAPSHOTS = ["--save", "3600", "1"];

export function itSavesMemberships(names: readonly ServerName[]): void {
  test.for(names)(
    "has each %s save it, also one that was taken out",
    async (server, { servers, client, locker }) => {
      const three = await servers(3, { server, args: SNAPSHOTS });
      await locker({ ...QUICK, backends: backendsOn(three.slice(0, 1), client) }).withLock(
        "a",
        () => undefined,
      );
      const all = locker({ ...QUICK, backends: backendsOn(three, client) });
      await all.admin.changeServers();
      for (const server of three) {
        await server.restart("kept");
        expect(await setOf(server)).toBe("4 of 3");
      }
      await all.admin.changeServers({ without: [`127.0.0.1:${three[2]?.port}`] });
      for (const server of three) {
        await server.restart("kept");
        expect(await setOf(server)).toBe("5 of 2");
      }
    },
  );
}

/** The version and size of the membership that the server has stored. */
export async function setOf(server: RunningRedis): Promise<string> {
  const [, , , , set = "-"] = String(await server.cli("GET", "ql:meta")).split(" ");
  const [, version = "", , ids = ""] = set.split("/");
  return `${version.split(".")[0]} of ${ids.split(".").length}`;
}
