/**
 * A change of membership on servers that write snapshots. No restart may bring back a previous membership.
 */
import { describe, expect } from "vitest";
import { parseMetadata } from "../../../../src/core/protocol/metadata-format.js";
import type { StoredMembership } from "../../../../src/core/protocol/membership.js";
import type { ChangeProgress } from "../../../../src/core/admin/index.js";
import type { RunningRedis } from "../../../support/servers/redis-server.js";
import { backendsOn, test } from "../../../support/kit.js";
import { describeWithServers, tagsOf } from "../../../support/servers/needs.js";

const QUICK = { maxValidityMs: 1_000, clockSkewMs: 0 } as const;
const SNAPSHOTS = ["--save", "3600", "1"];

async function membershipOn(server: RunningRedis): Promise<StoredMembership | undefined> {
  return parseMetadata(String(await server.cli("GET", "ql:meta")))?.membership;
}

async function field(server: RunningRedis, name: string): Promise<string | undefined> {
  const info = String(await server.cli("INFO", "persistence"));
  return new RegExp(`^${name}:(\\S+)`, "m").exec(info)?.[1];
}

await describeWithServers(
  ["redis-7", "redis-6", "redis-8", "valkey-8"],
  "changeServers() with snapshots",
  (server) => {
    test("has each server save its membership, also one that was removed", async ({
      servers,
      client,
      locker,
    }) => {
      const three = await servers(3, { server, args: SNAPSHOTS });
      await locker({ ...QUICK, backends: backendsOn(three.slice(0, 1), client) }).withLock(
        "a",
        () => undefined,
      );
      await locker({ ...QUICK, backends: backendsOn(three, client) }).admin.changeServers();
      for (const each of three) {
        await each.restart("kept");
        expect((await membershipOn(each))?.servers).toHaveLength(3);
      }

      const two = locker({ ...QUICK, backends: backendsOn(three.slice(0, 2), client) });
      const { snapshotting } = await two.admin.changeServers({ remove: backendsOn(three.slice(2), client) });
      expect(snapshotting).toHaveLength(3);
      for (const each of three) await each.restart("kept");
      expect(await Promise.all(three.map(membershipOn))).toMatchObject([
        { servers: [expect.any(String), expect.any(String)], isRetired: false },
        { servers: [expect.any(String), expect.any(String)], isRetired: false },
        { isRetired: true },
      ]);
    });
  },
);

describe("changeServers() on servers with snapshots", () => {
  test("says which one may not save, and goes on", async ({ servers, client, locker }) => {
    const two = await servers(2, {
      args: SNAPSHOTS,
      aclLines: ["user default on nopass ~* &* +@all -bgsave"],
    });
    await locker({ ...QUICK, backends: backendsOn(two.slice(0, 1), client) }).withLock("a", () => undefined);
    const seen: ChangeProgress[] = [];
    const all = locker({ ...QUICK, backends: backendsOn(two, client) });
    const onProgress = (progress: ChangeProgress): void => void seen.push(progress);
    expect(await all.admin.changeServers({ onProgress })).toMatchObject({ to: { quorum: 2 } });
    const unsaved = seen.flatMap((progress) => (progress.state === "unsaved" ? [progress.error] : []));
    expect(new Set(unsaved.map(({ backend }) => backend)).size).toBe(2);
    for (const { message } of unsaved) expect(message).toContain("bgsave");
  });

  const NO_CONFIG = ["--rename-command", "CONFIG", ""];
  const withoutConfig = [
    { server: "redis-6", hasSaved: true, saves: true, problem: undefined },
    { server: "redis-7", hasSaved: true, saves: true, problem: undefined },
    { server: "redis-7", hasSaved: false, saves: false, problem: undefined },
    { server: "redis-6", hasSaved: false, saves: false, problem: "If it does, run BGSAVE" },
  ] as const;
  for (const { server, hasSaved, saves, problem } of withoutConfig) {
    test(
      `without CONFIG, replaces a snapshot and creates none: ${server}, hasSaved ${hasSaved}`,
      { tags: tagsOf([server]) },
      async ({ servers, client, locker }) => {
        const two = await servers(2, { server, args: [...SNAPSHOTS, ...NO_CONFIG] });
        const [alone, both] = [two.slice(0, 1), two].map((list) =>
          locker({ ...QUICK, backends: backendsOn(list, client) }),
        );
        await alone?.withLock("a", () => undefined);
        if (hasSaved) for (const each of two) await each.cli("BGSAVE");

        const problems: unknown[] = [];
        await both?.admin.changeServers({
          onProgress: (progress) => progress.state === "unsaved" && problems.push(progress.error.message),
        });
        expect(problems[0]).toEqual(problem && expect.stringContaining(problem));

        // A locker would reconnect after the restart, and write a new metadata record.
        await Promise.all([alone?.close(), both?.close()]);
        for (const each of two) {
          await each.restart("kept");
          if (saves) expect((await membershipOn(each))?.servers).toHaveLength(2);
          else expect(await each.cli("DBSIZE")).toBe(0);
        }
      },
    );
  }

  test("makes no snapshot where the server makes none", async ({ servers, client, locker }) => {
    const two = await servers(2);
    await locker({ ...QUICK, backends: backendsOn(two.slice(0, 1), client) }).withLock("a", () => undefined);
    const seen: string[] = [];
    await locker({ ...QUICK, backends: backendsOn(two, client) }).admin.changeServers({
      onProgress: ({ state }) => seen.push(state),
    });
    expect(seen).not.toContain("unsaved");
    for (const server of two) expect(await field(server, "rdb_saves")).toBe("0");
  });
});
