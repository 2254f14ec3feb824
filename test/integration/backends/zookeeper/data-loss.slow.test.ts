/** A data loss between a request's read and its write, and the stored data. */
import { expect, onTestFinished, vi } from "vitest";
import { ZooKeeperStore } from "../../../../src/backends/zookeeper/store.js";
import { Calls } from "../../../../src/backends/zookeeper/calls.js";
import { EMPTY_RECORD } from "../../../../src/core/protocol/lock-record.js";
import { formatRecord } from "../../../../src/core/store/record-text.js";
import { acquire, ALICE, BOB, DEPLOYMENT, expectFault, grant, putInService } from "../../../support/kit.js";
import { describeWithServer } from "../../../support/servers/needs.js";
import { backendOn, childrenOf, recordsOf, removeAll, test, textOf, type UsersClient } from "./kit.js";

await describeWithServer("zookeeper", "what is stored in ZooKeeper", () => {
  test("foreign values are refused and not changed", async ({ place, session, witness }) => {
    const client = await witness(place);
    const opened = session(backendOn(place));
    await putInService(opened);
    await grant(opened, "k");
    const [path = ""] = await recordsOf(client, place.prefix);
    await write(client, path, "foreign data");
    await expectFault(acquire(opened, "k"), "BACKEND_WRONG_TYPE");
    await expectFault(opened.release("k", ALICE), "BACKEND_WRONG_TYPE");
    expect(await textOf(client, path)).toBe("foreign data");
    expect(await opened.list({ prefix: "", cursor: undefined, pageSize: 10 })).toMatchObject({ keys: [] });
    const [seal = ""] = await childrenOf(client, `/${place.prefix}/meta`);
    await removeAll(client, `/${place.prefix}/meta/${seal}`);
    await expectFault(acquire(opened, "other"), "BACKEND_METADATA_MISMATCH", /is corrupt.*is missing/);
    await write(client, `/${place.prefix}/meta`, "foreign data");
    await expectFault(opened.status(), "BACKEND_METADATA_MISMATCH", /unknown format/);
    expect(await textOf(client, `/${place.prefix}/meta`)).toBe("foreign data");
  });

  test("a release leaves the next holder's lock alone after the znode was deleted manually", async ({
    place,
    session,
    witness,
  }) => {
    const client = await witness(place);
    const [first, second] = [session(backendOn(place)), session(backendOn(place))];
    await putInService(first);
    await grant(first, "k");
    const [path = ""] = await recordsOf(client, place.prefix);
    await removeAll(client, path);
    await grant(second, "k", { owner: BOB });

    expect(await first.release("k", ALICE)).toBe("not-owner");
    expect((await second.inspect("k")).lock?.owner).toBe(BOB);
  });

  test("a delayed acquire conflicts if the free record was purged and has reached the same version again", async ({
    place,
    session,
    witness,
  }) => {
    const client = await witness(place);
    const [first, second] = [session(backendOn(place)), session(backendOn(place))];
    await putInService(first);
    await grant(first, "k");
    await first.release("k", ALICE);
    const [path = ""] = await recordsOf(client, place.prefix);

    // Alice has read the free record as version 2. Before she writes, Bob brings a new znode to the same
    // version.
    const swap = vi.spyOn(ZooKeeperStore.prototype, "write");
    onTestFinished(() => swap.mockRestore());
    swap.mockImplementationOnce(async function (this: ZooKeeperStore, ...write) {
      await removeAll(client, path);
      await grant(second, "k", { owner: BOB });
      await second.release("k", BOB);
      const outcome = await this.write(...write);
      expect(outcome).toEqual(["conflict"]);
      return outcome;
    });

    await grant(first, "k");
    expect(swap.mock.calls.length).toBeGreaterThan(3);
  });

  test("a lock whose seal was deleted manually can be released", async ({ place, session, witness }) => {
    const client = await witness(place);
    const opened = session(backendOn(place));
    await putInService(opened);
    await grant(opened, "k");
    const [path = ""] = await recordsOf(client, place.prefix);
    const [seal = expect.fail("no seal")] = await childrenOf(client, path);
    await removeAll(client, `${path}/${seal}`);

    expect(await opened.release("k", ALICE)).toBe("released");
    expect((await opened.inspect("k")).lock).toBeUndefined();
    expect(await childrenOf(client, path)).toHaveLength(1);
  });

  test("records that a restore has reset to version 0 are only written once they have another", async ({
    place,
    session,
    witness,
    after,
  }) => {
    const client = await witness(place);
    const opened = session(backendOn(place));
    await putInService(opened);
    const keys = ["a", "b", "c"];
    for (const key of keys) await grant(opened, key);
    for (const path of await recordsOf(client, place.prefix)) {
      const [text, [seal]] = [await textOf(client, path), await childrenOf(client, path)];
      await removeAll(client, path);
      await create(client, path, text);
      await create(client, `${path}/${seal}`);
    }

    const multi = vi.spyOn(Calls.prototype, "multi");
    after(() => multi.mockRestore());
    expect(await Promise.all(keys.map((key) => opened.forceRelease(key)))).toEqual([true, true, true]);
    // The client would send version 0 as "any version".
    expect(multi.mock.calls.flat(2).map(({ version }) => version)).not.toContain(0);
  });

  test("a lock can be released without a metadata record, and a record without data is foreign", async ({
    place,
    session,
    witness,
  }) => {
    const client = await witness(place);
    const opened = session(backendOn(place));
    await putInService(opened);
    await grant(opened, "k");
    await removeAll(client, `/${place.prefix}/meta`);
    expect(await opened.release("k", ALICE)).toBe("released");

    await create(client, `/${place.prefix}/meta`);
    await expectFault(opened.status(), "BACKEND_METADATA_MISMATCH", /unknown format/);
  });

  test("a write is repeated if the metadata record's seal was only missing for a moment", async ({
    place,
    session,
    after,
  }) => {
    const opened = session(backendOn(place));
    await putInService(opened);
    const multi = vi.spyOn(Calls.prototype, "multi").mockResolvedValueOnce({ failedAt: 0 });
    after(() => multi.mockRestore());
    await grant(opened, "k");
  });

  test("a purge skips foreign znodes, and those that another purge has just removed", async ({
    place,
    witness,
    after,
  }) => {
    const client = await witness(place);
    const folder = `/${place.prefix}/keys/00`;
    for (const path of [`/${place.prefix}`, `/${place.prefix}/keys`, folder]) await create(client, path);
    await create(client, `${folder}/foreign`, "foreign data");
    await create(client, `${folder}/going`, formatRecord("going", { ...EMPTY_RECORD, retainUntil: 1 }));

    after(() => vi.restoreAllMocks());
    // The purge starts at the first folder.
    vi.spyOn(Math, "random").mockReturnValue(0);
    vi.spyOn(Calls.prototype, "children").mockResolvedValueOnce(["gone", "going", "foreign"]);
    const multi = vi.spyOn(Calls.prototype, "multi").mockImplementationOnce(async () => {
      await removeAll(client, `${folder}/going`);
      return { failedAt: 0 };
    });
    const store = backendOn(place).open(DEPLOYMENT);
    after(() => store.close());
    await store.purge?.({ atLeastMs: 1, atMostMs: 1 });
    expect(multi).toHaveBeenCalledOnce();
    expect(await childrenOf(client, folder)).toEqual(["foreign"]);
  });
});

/** Without `text`, the znode has no data, as if zkCli had created it. */
function create(client: UsersClient, path: string, text?: string): Promise<unknown> {
  return new Promise((resolve) =>
    client.create(path, (text && Buffer.from(text)) as Buffer, undefined, resolve),
  );
}

function write(client: UsersClient, path: string, text: string): Promise<void> {
  return new Promise((resolve) => {
    client.setData(path, Buffer.from(text), -1, () => resolve());
  });
}
