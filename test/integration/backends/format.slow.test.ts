/**
 * Pins what a store keeps on its server. If one of these tests fails, this version and the last one may hold
 * the same lock at once. The samples are not snapshots, on purpose: see "Change the stored format" in
 * CONTRIBUTING.md.
 */
import { readFile } from "node:fs/promises";
import { expect } from "vitest";
import { parse } from "yaml";
import { nameWithoutKind } from "../../../src/core/errors/backend-name.js";
import { resolveMembership } from "../../../src/core/options/membership.js";
import { membershipOf, toStored } from "../../../src/core/protocol/membership.js";
import { withServer } from "../../../src/core/store/address.js";
import { openSession } from "../../../src/core/session/session.js";
import { acquire, DEPLOYMENT, eventually, expectFault, grant, test } from "../../support/kit.js";
import { HOUR_MS, mapTexts, placeholdersOf, type Data, type OpenRaw } from "./every/sample.js";
import { chosenStores, describeStore, start, type After, type StoreOfKind } from "./every/store.js";

const SETTINGS = { ...DEPLOYMENT, maxValidityMs: 30_000, quarantineMs: 33_000, tokenRetentionMs: HOUR_MS };
const OWNER = "5ec2e7~3600000:web-1";
const MARK = { key: "held", token: 42 };
/** What follows the incarnation in the metadata record of commit 189970f9, on a lone server. */
const STORED_VOTERS = "1000 0 874c9809/2.0/7e1d1f9c/7e1d1f9c/1 - 0 1799169875148 length=1022";
/** What earlier releases have written, by kind of store. */
const OLDER_SAMPLES: Readonly<Record<string, readonly string[]>> = {
  mysql: ["mysql-0.1"],
  redis: ["redis-kept-addresses"],
};

function itKeepsItsFormat(store: StoreOfKind): void {
  test("writes exactly what its sample shows", async ({ after }) => {
    const { sample, raw, backend, address, membership, session, counter, mask } = await setUp(store, after);
    // The id of a membership of several servers is a hash of these.
    expect(withServer(backend.address, nameWithoutKind(backend))).toBe(address);

    await eventually("the table exists", () => session.status());
    const { incarnation } = (await session.status()).identity;
    await session.writeMembership({ incarnation, membership, skipsQuarantine: true });
    await grant(session, "held", { owner: OWNER, ttlMs: HOUR_MS });
    await session.raiseCounter("counted", BigInt(counter));
    await raw.guard?.setUp?.();
    await raw.guard?.pass(MARK);

    expect(mask(await raw.dump())).toEqual(sample);
  });

  test.for([store.kind, ...(OLDER_SAMPLES[store.kind] ?? [])])(
    "honors the lock, the counter and the mark in the sample %s",
    async (name, { after, locker }) => {
      const { sample, raw, backend, session, counter, fill } = await setUp(store, after, name);
      await raw.load(fill(sample));
      const client = locker({ backends: [backend] });

      expect(await session.peek()).toMatchObject({ kind: "in-service" });
      expect(await client.withLock("counted", ({ token }) => token)).toBe(counter + 1);

      expect(await acquire(session, "held")).toMatchObject({ kind: "held" });
      const { lock } = await session.inspect("held");
      expect(Math.round(Number(lock?.remainingMs) / HOUR_MS)).toBe(1);
      expect(await session.release("held", OWNER)).toBe("released");

      if (raw.guard === undefined) return;
      await expect(raw.guard.pass({ ...MARK, token: 41 })).rejects.toMatchObject({ code: "STALE_TOKEN" });
    },
  );

  test("is taken over from a record that stores voters, with its lock, counter and job record", async ({
    after,
    locker,
  }) => {
    const { sample, raw, backend, counter, fill } = await setUp(store, after);
    const earlier = mapTexts(sample, (text) => text.replace(/^(ql1 \S+) .*/, `$1 ${STORED_VOTERS}`));
    const jobs = (await readSample("job-records")) as Record<string, Data>;
    await raw.load(fill(merged(earlier, jobs[store.kind]) as Data));
    const client = locker({ backends: [backend], maxValidityMs: 1_000, clockSkewMs: 0 });
    await expect(client.tryAcquire("counted")).rejects.toThrow(/an earlier version/);

    expect(await client.admin.changeServers()).toMatchObject({ isUpgrade: true });
    expect(await client.withLock("counted", { waitMs: 30_000 }, ({ token }) => token)).toBe(counter + 1);
    expect(await client.tryAcquire("held")).toBeUndefined();

    if (store.kind !== "memcached") {
      const listed = [];
      for await (const { key } of client.admin.list()) listed.push(key);
      expect(listed).toEqual(["held"]);
    }
    expect(JSON.stringify(await raw.dump())).toContain("0 3 * * *");
  });

  test("changes nothing on a server whose metadata record only a newer version can read", async ({
    after,
  }) => {
    const { sample, raw, session, counter, fill, mask } = await setUp(store, after);
    const newer = mapTexts(sample, (text) => text.replace("ql1 ", "ql2 "));
    await raw.load(fill(newer));

    for (const request of [
      () => acquire(session, "counted"),
      () => session.forceRelease("held"),
      () => session.raiseCounter("new", BigInt(counter)),
      () => session.quarantine(),
    ]) {
      await expectFault(request(), "BACKEND_METADATA_MISMATCH", /newer version/);
    }
    expect(mask(await raw.dump())).toEqual(newer);
  });
}

/**
 * An empty server, and a backend with the default options, because the default names are part of the format.
 */
async function setUp(store: StoreOfKind, after: After, sampleName: string = store.kind) {
  const server = await start(store);
  after(() => server.stop());
  const { openRaw } = (await import(`./format/${store.kind}.ts`)) as { readonly openRaw: OpenRaw };
  const raw = await openRaw(server, after);

  const backend = store.fromUrl?.(server.url, after) ?? expect.fail("the store has no fromUrl");
  const deployment = {
    ...SETTINGS,
    list: resolveMembership([backend], { listId: undefined, quorum: 1, restartGuard: "on" }),
  };
  const membership = toStored(membershipOf(deployment), ["f00d", "cafe"]);
  const session = openSession(backend, deployment, { newId: () => "c0ffee" });
  after(() => session.close());

  const { data: sample, ...parsed } = (await readSample(sampleName)) as {
    readonly address: string;
    readonly data: Data;
  };
  const address = parsed.address.replace("<port>", String(server.port)).replace("<dir>", server.dir);

  const nowMs = Date.now();
  // Ahead of the clock, so that the next token depends on it.
  const counter = (nowMs + 2 * HOUR_MS) * 1_000;
  return {
    sample,
    raw,
    backend,
    address,
    membership,
    session,
    counter,
    ...placeholdersOf(raw, server, nowMs),
  };
}

async function readSample(name: string): Promise<unknown> {
  return parse(await readFile(new URL(`./format/${name}.yaml`, import.meta.url), "utf8"));
}

function merged(data: unknown, more: unknown): unknown {
  if (Array.isArray(data)) return data.concat(more);
  if (data === undefined) return more;
  const own = data as Record<string, unknown>;
  const added = Object.entries(more as object).map(([name, value]) => [name, merged(own[name], value)]);
  return { ...own, ...Object.fromEntries(added) };
}

for (const store of await chosenStores()) {
  await describeStore(store, "deployment", () => itKeepsItsFormat(store));
}
