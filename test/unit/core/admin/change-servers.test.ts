import { describe, expect, test } from "vitest";
import type { ChangeServersOptions, ServerChange } from "../../../../src/core/admin/change-plan.js";
import type { StoredMembership } from "../../../../src/core/protocol/membership.js";
import type { BackendSession, Deployment } from "../../../../src/core/store/backend.js";
import { createLocker, type Backend } from "../../../../src/index.js";
import { faulty } from "../../../../src/testing/index.js";
import { RestartingServer } from "../../../simulation/restarting-server.js";
import {
  createStage,
  startedClient,
  wipe,
  type Client,
  type ClientOptions,
  type Stage,
} from "../locker/stage.js";
import {
  ABC,
  ABD,
  expectWaitsFor,
  frozenHolder,
  loseWrite,
  MISMATCH,
  QUARANTINE_MS,
  membershipsOn,
  without,
} from "../locker/servers/scenes.js";

type Save = NonNullable<BackendSession["save"]>;

const OLD = "b1 b2 b3";
const NEW = "b1 b2 b4";
const DEF = [3, 4, 5];

/** Backends for `remove`, of which those in `hung` never answer. */
function removed(stage: Stage, indexes: readonly number[], hung: readonly number[] = []): readonly Backend[] {
  return indexes.map((index) => {
    const link = faulty(stage.memoryBackends[index] as Backend, { sleep: stage.time.sleep });
    if (hung.includes(index)) link.hang();
    return link;
  });
}

function change(stage: Stage, { locker }: Client, options?: ChangeServersOptions): Promise<ServerChange> {
  return stage.wait(locker.admin.changeServers(options));
}

describe("a change", () => {
  test.for<[string, ClientOptions, ClientOptions, number[]]>([
    ["from one server to three", { of: [0] }, { of: ABC }, []],
    ["from three servers to another", { of: ABC }, { of: [3] }, [0, 1, 2]],
    ["from one server to another", { of: [0] }, { of: [3] }, [0]],
    ["of a dead server", { of: ABC }, { of: ABD }, []],
    ["of all servers", { of: ABC }, { of: DEF }, [0, 1, 2]],
    ["to a shorter maxValidityMs", { of: ABC }, { of: ABC, maxValidityMs: 5_000 }, []],
    ["of a server, and to a shorter maxValidityMs", { of: [0] }, { of: ABC, maxValidityMs: 5_000 }, []],
    ['to restartGuard "off"', { of: [0] }, { of: ABC, restartGuard: "off" }, []],
  ])("%s outlasts the old leases, and stops the old clients", async ([, from, to, remove]) => {
    const stage = createStage({ n: 6 });
    const old = await startedClient(stage, from);
    const lease = await frozenHolder(stage, stage.client(from));

    const changing = stage.client(to).locker.admin.changeServers({ remove: removed(stage, remove) });
    const { locker } = stage.client(to);
    const next = await stage.wait(changing.then(() => locker.acquire("job", { waitMs: 2 * QUARANTINE_MS })));
    expect(lease.remainingMs, "two holders").toBe(0);
    expect(next.token).toBeGreaterThan(lease.token);
    expect(await stage.error(old.locker.acquire("other"))).toMatchObject(MISMATCH);
  });

  test("ends the leases of a holder that goes on renewing", async () => {
    const stage = createStage({ n: 4 });
    const lease = await stage.wait(stage.client({ of: ABC }).locker.acquire("job", { keepAlive: true }));
    await change(stage, stage.client({ of: ABD }));
    await expectWaitsFor(stage, lease, stage.client({ of: ABD }));
  });

  test("sets up no server until it has retired all of them", async () => {
    const stage = createStage({ n: 4 });
    await startedClient(stage, { of: ABC });
    const operator = stage.client({
      of: ABD,
      beforeMembershipWrite: (position) => position === 1 && loseWrite(),
    });
    await expect(change(stage, operator)).rejects.toThrow(/run it again/);
    expect(await membershipsOn(stage)).toEqual(["retired", OLD, OLD, "retired"]);
  });

  test("doesn't tell a client that a server which stays was removed", async () => {
    const stage = createStage({ n: 4 });
    await startedClient(stage, { of: ABC });
    const operator = stage.client({
      of: ABD,
      beforeMembershipWrite: (position) => position === 1 && loseWrite(),
    });
    await expect(change(stage, operator)).rejects.toThrow(/run it again/);

    for (const of of [ABC, ABD]) {
      const error = await stage.error(stage.client({ of }).locker.acquire("job"));
      expect(error).toMatchObject({ ...MISMATCH, backend: "b1" });
      expect(error.message).toMatch(/change-servers.*interrupted, run it again/);
      expect(error.message).not.toContain("removed");
    }
  });

  test.for([0, 1, 2, 3, 4, 5])("can be repeated after write %i has failed", async (failing) => {
    const stage = createStage({ n: 4 });
    const lease = await frozenHolder(stage, stage.client({ of: ABC }));
    const to = { of: ABD, maxValidityMs: 5_000 };
    let writes = 0;
    const operator = stage.client({
      ...to,
      beforeMembershipWrite: () => writes++ === failing && loseWrite(),
    });
    const remove = removed(stage, [2], [2]);
    await expect(change(stage, operator, { remove })).rejects.toThrow(/run it again/);

    expect(await change(stage, stage.client(to), { remove })).toMatchObject({ isNeeded: true });
    const next = await stage.wait(stage.client(to).locker.acquire("job", { waitMs: QUARANTINE_MS }));
    expect([lease.remainingMs, next.token > lease.token]).toEqual([0, true]);
    expect(await change(stage, stage.client(to))).toMatchObject({ isNeeded: false, pauseMs: 0 });
    expect(await stage.wait(next.extend())).toBeGreaterThan(0);
  });

  test.for([3, 4, 5, 6, 7, 8, 9, 10, 11])(
    "that removes servers under other addresses can be repeated after write %i has failed",
    async (failing) => {
      const stage = createStage({ n: 6 });
      const lease = await frozenHolder(stage, stage.client({ of: ABC, aliases: ABC }));
      let writes = 0;
      const count = (): unknown => writes++ === failing && loseWrite();
      const failingRemove = removed(stage, ABC).map((backend): Backend => ({
        ...backend,
        open: (deployment) => {
          const session = backend.open(deployment);
          const swapMetadata: typeof session.swapMetadata = async (...args) => {
            count();
            return session.swapMetadata(...args);
          };
          return { ...session, swapMetadata };
        },
      }));
      const to = { of: DEF, maxValidityMs: 5_000 };
      const operator = stage.client({ ...to, beforeMembershipWrite: count });
      await expect(change(stage, operator, { remove: failingRemove })).rejects.toThrow(/run it again/);

      await change(stage, stage.client(to), { remove: removed(stage, ABC) });
      await stage.wait(stage.client(to).locker.acquire("job", { waitMs: QUARANTINE_MS }));
      expect(lease.remainingMs, "two holders").toBe(0);
    },
  );

  test("still outlasts the old leases if it is aborted, and the only old server then restarts", async () => {
    const stage = createStage();
    const lease = await frozenHolder(stage, stage.client({ of: [0] }));
    const to = { maxValidityMs: 5_000 };
    const stopping = new AbortController();
    const options = { signal: stopping.signal, onProgress: () => stopping.abort() };
    await expect(change(stage, stage.client(to), options)).rejects.toMatchObject({ code: "ABORTED" });

    wipe(stage, [0]);
    await change(stage, stage.client(to), { othersAreStopped: true, force: true });
    await stage.wait(stage.client(to).locker.acquire("job", { waitMs: QUARANTINE_MS }));
    expect(lease.remainingMs, "two holders").toBe(0);
  });

  test("has each server replace its snapshot once it is retired, and once it is set up", async () => {
    const stage = createStage({ n: 4 });
    await startedClient(stage, { of: ABC });
    const saved: (string | undefined)[] = [];
    const first = stage.memoryBackends[0] as Backend;
    const save: Save = async (how) =>
      how?.dryRun !== true && saved.push((await membershipsOn(stage))[0]) % 2 === 0;
    const saving: Backend = { ...first, open: (deployment) => ({ ...first.open(deployment), save }) };
    const backends = [saving, ...removed(stage, [1, 3])];
    const { admin } = createLocker({ backends, maxValidityMs: 60_000, system: stage.time.process() });
    expect(await stage.wait(admin.changeServers())).toMatchObject({ snapshotting: ["b1"] });
    expect(saved).toEqual(["retired", "retired", NEW, NEW]);
  });

  test.for([1, 2])(
    "fails if a server restarts from its previous snapshot during save %i",
    async (crashing) => {
      const stage = createStage();
      const settings = { maxValidityMs: 60_000, system: stage.time.process() };
      const server = new RestartingServer("a", stage.time, { durable: false });
      const { backend } = server;
      await stage.wait(createLocker({ backends: [backend], ...settings }).admin.bootstrap());
      await server.save();

      let saves = 0;
      const save: Save = async (how) => {
        if (how?.dryRun === true) return false;
        if (++saves === crashing) await server.restartFromSnapshot();
        return server.save();
      };
      const saving: Backend = { ...backend, open: (deployment) => ({ ...backend.open(deployment), save }) };
      const others = removed(stage, [1, 2]);
      const [backends, remove] = crashing === 1 ? [others, [saving]] : [[saving, ...others], []];
      const { admin } = createLocker({ backends, ...settings });
      await expect(stage.wait(admin.changeServers({ remove }))).rejects.toThrow(/run it again/);
      await stage.wait(admin.changeServers({ remove }));
    },
  );

  test("repairs a refusal, and outlasts the other membership's lease", async () => {
    const stage = createStage();
    const client = await startedClient(stage);
    wipe(stage, [2]);
    const stray = stage.client({ of: [2] });
    await stage.wait(stray.locker.admin.bootstrap());
    const lease = await frozenHolder(stage, stray);
    expect(
      await stage.error(client.locker.isLocked("job").then(() => client.locker.acquire("x"))),
    ).toMatchObject(MISMATCH);

    const { from } = await change(stage, stage.client());
    expect(from.map(({ servers }) => servers.join(" "))).toEqual([OLD, "b3"]);
    await expectWaitsFor(stage, lease, client);
  });

  test("doesn't add the time for a snapshot to its wait for the old leases", async () => {
    const stage = createStage({ n: 1 });
    await startedClient(stage);
    const only = stage.memoryBackends[0] as Backend;
    const savedAtMs = stage.time.trueMs() + 20_000;
    const save: Save = async () => stage.time.trueMs() >= savedAtMs;
    const backends = [{ ...only, open: (deployment: Deployment) => ({ ...only.open(deployment), save }) }];
    const { admin } = createLocker({ backends, maxValidityMs: 5_000, system: stage.time.process() });
    expect(await stage.lasting(admin.changeServers())).toBeLessThan(QUARANTINE_MS - 5_000);
  });

  test.for([0, 1, 2, 3, 4, 5])(
    "finishes although a server loses its record before write %i",
    async (losing) => {
      const stage = createStage();
      const lease = await frozenHolder(stage, stage.client());
      let writes = 0;
      const beforeMembershipWrite = (position: number): unknown =>
        writes++ === losing && wipe(stage, [position]);
      await change(stage, stage.client({ maxValidityMs: 90_000, beforeMembershipWrite }));
      await expectWaitsFor(stage, lease, stage.client({ maxValidityMs: 90_000 }));
    },
  );

  test("stops if a server has been set up for another membership since the plan was made", async () => {
    const stage = createStage({ n: 4 });
    await startedClient(stage, { of: ABC });
    const beforeMembershipWrite = async (
      position: number,
      { isRetired }: StoredMembership,
    ): Promise<void> => {
      if (position !== 2 || !isRetired) return;
      wipe(stage, [3]);
      await stage.client({ of: [3] }).locker.admin.bootstrap();
    };
    await expect(change(stage, stage.client({ of: ABD, beforeMembershipWrite }))).rejects.toThrow(
      /run it again/,
    );
    expect((await membershipsOn(stage))[3]).toBe("b4");
  });

  test("of settings alone keeps long locks, and so needs no force", async () => {
    const stage = createStage();
    const { locker } = stage.client();
    await stage.wait(
      (await stage.wait(locker.acquire("long", { ttlMs: 3_600_000, keepAlive: false }))).detach(),
    );
    const next = stage.client({ maxValidityMs: 5_000 });
    expect(await change(stage, next)).toMatchObject({ longLocks: [], mayHideLongLocks: false });
    expect(await stage.error(next.locker.acquire("long", { waitMs: QUARANTINE_MS }))).toMatchObject({
      code: "LOCK_HELD",
    });
  });

  test.for<ClientOptions>([{ maxValidityMs: 5_000 }, { quorum: 3 }, { restartGuard: "off" }])(
    "to %o needs no confirmation, and can be repeated",
    async (settings) => {
      const stage = createStage();
      await startedClient(stage);
      await change(stage, stage.client(settings));
      expect(await change(stage, stage.client(settings))).toMatchObject({ isNeeded: false });
      await stage.wait(stage.client(settings).locker.acquire("job", { waitMs: QUARANTINE_MS }));
    },
  );

  test("of a setting and of one server stores the new address", async () => {
    const stage = createStage({ n: 4 });
    await startedClient(stage, { of: ABC });
    await change(stage, stage.client({ maxValidityMs: 5_000, of: ABD }));
    expect(await membershipsOn(stage)).toEqual([NEW, NEW, OLD, NEW]);
  });

  test.for<ClientOptions>([{}, { maxValidityMs: 5_000 }])(
    "of names renames the servers if it is told to, although one is blank: %o",
    async (settings) => {
      const stage = createStage();
      const old = await startedClient(stage);
      wipe(stage, [1]);
      const renamed = stage.client({ ...settings, aliases: ABC });
      await change(stage, renamed, { rename: true });
      await stage.wait(renamed.locker.acquire("job", { waitMs: QUARANTINE_MS }));
      expect(await stage.error(old.locker.acquire("other"))).toMatchObject(MISMATCH);
    },
  );

  test("of the only server's name stores that name, so that the next change needs no confirmation", async () => {
    const stage = createStage({ n: 1 });
    await startedClient(stage);
    await change(stage, stage.client({ aliases: [0] }), { rename: true });
    const next = stage.client({ aliases: [0], maxValidityMs: 5_000 });
    expect(await change(stage, next)).toMatchObject({ isNeeded: true });
  });

  test("of one name among three needs no confirmation, since the other two end the old quorum", async () => {
    const stage = createStage();
    const lease = await frozenHolder(stage, stage.client());
    await change(stage, stage.client({ aliases: [2] }));
    await expectWaitsFor(stage, lease, stage.client({ aliases: [2] }));
  });

  test("counts a removed server under another address", async () => {
    const stage = createStage();
    const old = await startedClient(stage, { of: [0], aliases: [0] });
    await change(stage, stage.client({ of: [1] }), { remove: removed(stage, [0]) });
    expect(await stage.error(old.locker.acquire("other"))).toMatchObject(MISMATCH);
  });

  test("advises on a membership that was copied from another deployment, and leaves that one alone", async () => {
    const stage = createStage({ n: 6 });
    const production = await startedClient(stage, { of: ABC });
    const staging = await startedClient(stage, { of: DEF });
    const { membership } = await stage.session(0).readMembership({ readOnly: true });
    const { identity } = await stage.session(3).readMembership({ readOnly: true });
    const copy = {
      incarnation: identity?.incarnation as string,
      membership: membership as StoredMembership,
      skipsQuarantine: false,
    };
    await stage.session(3).writeMembership(copy);

    await expect(change(stage, staging)).rejects.toThrow(
      /servers known to b4 .*never remove them.*changing-servers\.md/,
    );
    await change(stage, staging, { othersAreStopped: true, force: true });
    await stage.wait(production.locker.acquire("job", { waitMs: 0 }));
    await stage.wait(staging.locker.acquire("job", { waitMs: QUARANTINE_MS }));
  });

  test("is only planned by planServerChange", async () => {
    const stage = createStage({ n: 4 });
    await startedClient(stage, { of: ABC });
    const { locker, links } = stage.client({ of: ABD });
    expect(await stage.wait(locker.admin.planServerChange())).toEqual({
      from: [{ id: expect.any(String), servers: ["b1", "b2", "b3"], quorum: 2, maxValidityMs: 60_000 }],
      to: { id: expect.any(String), servers: ["b1", "b2", "b4"], quorum: 2, maxValidityMs: 60_000 },
      isUpgrade: false,
      isNeeded: true,
      snapshotting: [],
      pauseMs: expect.closeTo(QUARANTINE_MS, -3),
      longLocks: [],
      mayHideLongLocks: false,
    });
    expect(links.map(({ calls }) => calls.swapMetadata + calls.write)).toEqual([0, 0, 0]);
  });
});

describe("a change is refused, and changes no membership,", () => {
  async function expectRefusal(stage: Stage, attempt: () => Promise<unknown>, error: object): Promise<void> {
    const before = await membershipsOn(stage);
    await expect(attempt()).rejects.toMatchObject(error);
    expect(await membershipsOn(stage)).toEqual(before);
  }
  const TOO_FEW = { code: "INVALID_OPTION", option: "remove" };

  test("if a new server doesn't respond", async () => {
    const stage = createStage({ n: 4 });
    await startedClient(stage, { of: ABC });
    const operator = without(stage, [2], { of: ABD });
    await expectRefusal(stage, () => change(stage, operator), {
      code: "BACKEND_NOT_CONNECTED",
      backend: "b4",
    });
  });

  test.for<[string, number[], number[], number[]]>([
    ["aren't given", [0, 3, 4], [], []],
    ["hang", [0, 3, 4], [1, 2], [1, 2]],
    ["hang, and no old server responds", DEF, [0, 1, 2], [0, 1, 2]],
    ["aren't given, and no server has a membership", DEF, [], []],
  ])("if a quorum of the old servers %s", async ([, of, remove, hung]) => {
    const stage = createStage({ n: 6 });
    await startedClient(stage, { of: ABC });
    const options = { remove: removed(stage, remove, hung) };
    await expectRefusal(stage, () => change(stage, stage.client({ of }), options), TOO_FEW);

    const stopped = { ...options, othersAreStopped: true };
    await expectRefusal(stage, () => change(stage, stage.client({ of }), stopped), { option: "force" });
    const confirmed = { ...stopped, force: true };
    expect(await change(stage, stage.client({ of }), confirmed)).toMatchObject({ isNeeded: true });
  });

  test.for([{ of: [3] }, { of: DEF }])(
    "if no old server responds, although a client has set up new ones: $of",
    async ({ of }) => {
      const stage = createStage({ n: 6 });
      await startedClient(stage, { of: ABC });
      await startedClient(stage, { of });
      const options = { remove: removed(stage, ABC, ABC) };
      await expectRefusal(stage, () => change(stage, stage.client({ of: DEF }), options), TOO_FEW);
    },
  );

  test.for([false, true])(
    "if the removed server is blank, as under a wrong prefix (the new one is in use: %s)",
    async (isInUse) => {
      const stage = createStage();
      if (isInUse) await startedClient(stage, { of: [1] });
      const options = { remove: removed(stage, [0]) };
      await expectRefusal(stage, () => change(stage, stage.client({ of: [1] }), options), {
        ...TOO_FEW,
        message: expect.stringContaining("b1 has no lock data, so check its prefix"),
      });
    },
  );

  test.for<[string, number[], ClientOptions]>([
    ["the only server", [0], { of: [0], aliases: [0] }],
    ["the only server, in a change of settings", [0], { of: [0], aliases: [0], maxValidityMs: 5_000 }],
    ["the only server, beside two empty ones", [0], { aliases: [0] }],
    ["two of three servers", [0, 1, 2], { aliases: [1, 2] }],
    ["all servers, in a change of settings", [0, 1, 2], { aliases: ABC, maxValidityMs: 5_000 }],
  ])("if the stored membership doesn't name the address of %s, unless it may rename", async ([, of, to]) => {
    const stage = createStage();
    await startedClient(stage, { of });
    await expectRefusal(stage, () => change(stage, stage.client(to)), {
      ...TOO_FEW,
      message: expect.stringMatching(
        /--remove.*may be a copy.*--rename.*very same servers, under addresses that your application will use/,
      ),
    });
    expect(await change(stage, stage.client(to), { rename: true })).toMatchObject({ isNeeded: true });
  });

  test("if a server is removed that nothing tells from a new one, and says what to do about a copy", async () => {
    const stage = createStage({ n: 1 });
    await startedClient(stage);
    const options = { remove: removed(stage, [0]) };
    await expectRefusal(stage, () => change(stage, stage.client({ aliases: [0] }), options), {
      code: "SAME_BACKEND",
      message: expect.stringMatching(
        /very same server.*drop remove.*pass rename.*is a copy.*don't use rename.*--others-are-stopped/,
      ),
    });
  });

  test.for([
    { first: [0], second: [3] },
    { first: [0, 1, 2], second: DEF },
  ])("if it moves back to $first, and doesn't remove $second", async ({ first, second }) => {
    const stage = createStage({ n: 6 });
    await startedClient(stage, { of: first });
    await change(stage, stage.client({ of: second }), { remove: removed(stage, first) });
    await stage.time.advance(QUARANTINE_MS);
    const lease = await frozenHolder(stage, stage.client({ of: second }));

    const back = stage.client({ of: first });
    const refusal = { ...TOO_FEW, message: expect.stringMatching(/that replaced b1.*\(b4.*--remove/) };
    await expectRefusal(stage, () => change(stage, back), refusal);
    await expectRefusal(stage, () => change(stage, back, { rename: true }), refusal);
    await change(stage, back, { remove: removed(stage, second) });
    await expectWaitsFor(stage, lease, back);
  });

  test("if it moves back as a rename, to servers of which one has missed the move", async () => {
    const stage = createStage({ n: 4 });
    await startedClient(stage, { of: ABC });
    await change(stage, stage.client({ of: [3] }), { remove: removed(stage, ABC, [2]) });
    await expectRefusal(stage, () => change(stage, stage.client({ of: ABC }), { rename: true }), TOO_FEW);
  });

  test("if it removes a server that has left the membership already, instead of a current one", async () => {
    const stage = createStage({ n: 6 });
    await startedClient(stage, { of: ABC });
    const options = { remove: removed(stage, [2]) };
    await change(stage, stage.client({ of: ABD }), options);
    await expectRefusal(stage, () => change(stage, stage.client({ of: [0, 4, 5] }), options), TOO_FEW);
  });

  test("if a server is added under the same pinned id, which could later be swapped", async () => {
    const stage = createStage({ n: 4 });
    await startedClient(stage, { of: ABC, listId: "pinned" });
    const operator = stage.client({ of: [0, 1, 2, 3], listId: "pinned" });
    await expectRefusal(stage, () => change(stage, operator), { option: "listId" });
  });

  test("if a server can't store a membership", async () => {
    const stage = createStage();
    await startedClient(stage, { of: [0] });
    const remove = removed(stage, [0]).map((each) => ({
      ...each,
      capabilities: { ...each.capabilities, decidesAlone: true },
    }));
    const attempt = (): Promise<unknown> => change(stage, stage.client({ of: [1] }), { remove });
    await expectRefusal(stage, attempt, { message: expect.stringContaining("Stop all clients") });
  });

  test("if the old servers can't list their locks, unless it is forced", async () => {
    const stage = createStage();
    await startedClient(stage, { of: [0] });
    const remove = removed(stage, [0]).map((backend): Backend => ({
      ...backend,
      open: (deployment) => ({ ...backend.open(deployment), list: async () => loseWrite() }),
    }));
    const operator = stage.client({ of: [1] });
    await expectRefusal(stage, () => change(stage, operator, { remove }), { option: "force" });
    expect(await change(stage, operator, { remove, force: true })).toMatchObject({ mayHideLongLocks: true });
  });

  test("if an interrupted one has retired too few old servers, and the others hang", async () => {
    const stage = createStage({ n: 5 });
    await startedClient(stage, { of: ABC });
    const remove = removed(stage, [1, 2]);
    const readOnly = remove.map((backend): Backend => ({
      ...backend,
      open: (deployment) => ({ ...backend.open(deployment), swapMetadata: async () => loseWrite() }),
    }));
    const operator = stage.client({ of: [0, 3, 4] });
    await expect(change(stage, operator, { remove: readOnly })).rejects.toThrow(/run it again/);
    await expectRefusal(
      stage,
      () => change(stage, operator, { remove: removed(stage, [1, 2], [1, 2]) }),
      TOO_FEW,
    );
  });

  test.for([false, true])(
    "if a hung server is swapped under the same pinned id (in use: %s)",
    async (isInUse) => {
      const stage = createStage({ n: 4 });
      await startedClient(stage, { of: ABC, listId: "pinned" });
      if (isInUse) await startedClient(stage, { of: ABD, listId: "pinned" });
      const options = { remove: removed(stage, [2], [2]) };
      const operator = stage.client({ of: ABD, listId: "pinned" });
      await expectRefusal(stage, () => change(stage, operator, options), { option: "listId" });

      await change(stage, stage.client({ of: ABD, listId: "pinned-2" }), options);
      expect(await membershipsOn(stage)).toEqual([NEW, NEW, OLD, NEW]);
    },
  );

  test("if it may free a long lock, unless it is forced", async () => {
    const stage = createStage();
    const { locker } = stage.client({ of: [0], label: "deploy" });
    await stage.wait(
      (await stage.wait(locker.acquire("long", { ttlMs: 3_600_000, keepAlive: false }))).detach(),
    );
    await stage.wait(locker.acquire("short", { ttlMs: 60_000, keepAlive: false }));

    const operator = stage.client();
    await expectRefusal(stage, () => change(stage, operator), {
      option: "force",
      message: expect.stringContaining(`("long")`),
    });
    const { longLocks } = await change(stage, operator, { force: true });
    expect(longLocks).toMatchObject([{ key: "long", label: "deploy" }]);
  });

  test("if a server is both kept and removed", async () => {
    const stage = createStage();
    const operator = await startedClient(stage);
    const options = { remove: removed(stage, [2]) };
    await expectRefusal(stage, () => change(stage, operator, options), { code: "SAME_BACKEND" });
  });

  test.for([{ without: ["b3"] }, { remove: ["b3"] }, { remove: "b3" }, { force: 1 }])(
    "for %o",
    async (options) => {
      const stage = createStage();
      const attempt = (): Promise<unknown> => change(stage, stage.client(), options as never);
      await expectRefusal(stage, attempt, { code: "INVALID_OPTION" });
    },
  );
});
