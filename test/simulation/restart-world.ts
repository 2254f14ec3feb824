/**
 * A random world with the default settings, in which servers are first used, restart under a holder that can
 * do nothing about it, meet wrong memberships, and are changed. Its incidents need more steps in the right
 * order than the main simulation's faults ever take, so the seed only decides their timing and the roles of
 * the servers. No overlap is excused here.
 */
import type { BootstrapOptions } from "../../src/core/admin/bootstrap.js";
import { createLocker } from "../../src/core/api/create-locker.js";
import type { Locker } from "../../src/core/api/locker.js";
import type { StoredMembership } from "../../src/core/protocol/membership.js";
import { QuorumLockError, type Lease, type LockerOptions } from "../../src/index.js";
import {
  createVirtualTime,
  faulty,
  type FaultyBackend,
  type VirtualProcess,
  type VirtualTime,
} from "../../src/testing/index.js";
import { RestartingServer as Server } from "./restarting-server.js";

const KEY = "invoice";
/** The longest lease, by default. */
const TTL_MS = 30_000;
/** Longer than a quarantine. */
const RECOVERY_MS = 36_000;
/** Far shorter than a quarantine. */
const PROMPT_MS = 3_000;
const HOLD_MS = 600_000;
const PINNED = { listId: "pinned" } as const;

/** In a list of kinds, V is a volatile server and D a durable one. */
export const INCIDENTS = {
  // First use

  "replicas start at once on a membership with a durable server": (world) =>
    startReplicas(world, world.newServers(world.pick(["D", "VVD", "VVD", "VDD", "VVVVD"])), PROMPT_MS),

  async "replicas start at once on volatile servers that have been running"(world) {
    const servers = world.newServers(world.pick(["V", "VVV", "VVVVV"]));
    await world.time.advance(RECOVERY_MS);
    await startReplicas(world, servers, PROMPT_MS);
  },

  "replicas start at once on volatile servers that have just started": (world) =>
    startReplicas(world, world.newServers(world.pick(["V", "VVV"])), RECOVERY_MS),

  async "the first client dies after it has set up the durable server"(world) {
    const [a, b, c] = world.newServers("VVD") as Three;
    const first = world.newHost([a, b, c]);
    c.onMembershipWrite = () => world.kill(first);
    void world.tryToHold(first);
    await world.time.advance(PROMPT_MS);

    await world.contend([a, b, c], PROMPT_MS);
  },

  async "the durable server misses its membership, and the others restart"(world) {
    const [a, b, c] = world.newServers("VVD") as Three;
    c.losesMembershipWrites = true;
    const first = world.newHost([a, b, c]);
    await world.until(world.tryToHold(first));
    world.kill(first);

    for (const server of [a, b]) server.restart();
    c.losesMembershipWrites = false;
    await world.contend([a, b, c], PROMPT_MS);
  },

  async "a slow first client reads one server before a lock is lost, and the others afterwards"(world) {
    const [a, b, c] = world.newServers("DDV") as Three;
    const slow = world.newHost([a, b, c]);
    for (const link of slow.links.slice(1)) link.hang();
    const trying = world.tryToHold(slow);
    await world.time.advance(20);

    b.losesMembershipWrites = true;
    world.kill(await world.hold([a, b, c]));
    c.restart();
    b.losesMembershipWrites = false;
    for (const link of slow.links) link.resume();
    await world.until(trying);
    await world.contend([a, b, c], RECOVERY_MS);
  },

  async "a first membership is delayed until its server has lost a lock"(world) {
    const [a, b, c] = world.newServers("VVV") as Three;
    await world.time.advance(RECOVERY_MS);
    const slow = world.newHost([a, b, c]);
    // Its requests to A are a few round trips ahead.
    for (const link of slow.links.slice(1)) link.setDelay({ toMs: [20, 20], backMs: [1, 1] });
    a.onMembershipWrite = () => slow.links.slice(1).forEach((link) => link.hang());
    const trying = world.tryToHold(slow, "report");
    await world.time.advance(300);

    a.onMembershipWrite = () => undefined;
    world.kill(await world.hold([a, b, c]));
    for (const server of [b, c]) server.restart();
    for (const link of slow.links) link.resume();
    await world.until(trying);
    await world.contend([a, b, c], RECOVERY_MS);
  },

  // Data loss

  async "all servers restart under a frozen or partitioned holder"(world) {
    const servers = await world.deploy(world.pick(["V", "VVV", "VVV", "VVVVV"]));
    await world.silence(await world.hold(servers));

    for (const server of servers) server.restart();
    await world.time.advance(world.upTo(20_000));
    await world.contend(servers, RECOVERY_MS);
  },

  async "all servers are flushed under a frozen or partitioned holder"(world) {
    const servers = await world.deploy(world.pick(["V", "VVV"]));
    await world.silence(await world.hold(servers));

    for (const server of servers) server.flush();
    await world.contend(servers, RECOVERY_MS);
  },

  async "a majority loses its data under a frozen or partitioned holder"(world) {
    const [a, b, c] = (await world.deploy(world.pick(["VVV", "VVD"]))) as Three;
    await world.silence(await world.hold([a, b, c]));

    a.restart();
    b.flush();
    await world.contend([a, b, c], RECOVERY_MS);
  },

  async "the servers that were set up restart, while the third has been blank all along"(world) {
    const [a, b, c] = world.newServers("VVV") as Three;
    await world.time.advance(RECOVERY_MS);
    c.losesMembershipWrites = true;
    world.kill(await world.hold([a, b, c]));

    for (const server of [a, b]) server.restart();
    c.losesMembershipWrites = false;
    await world.contend([a, b, c], RECOVERY_MS);
  },

  async "all servers restart on an idle day"(world) {
    const servers = await world.deploy(world.pick(["V", "VVV"]));
    for (const server of servers) server.restart();
    await world.time.advance(RECOVERY_MS + world.upTo(RECOVERY_MS));
    await world.contend(servers, PROMPT_MS);
  },

  async "all servers restart, and one dies during the quarantine"(world) {
    const servers = await world.deploy("VVV");
    for (const server of servers) server.restart();

    const waiter = world.newHost(servers);
    void world.time.sleep(PROMPT_MS + world.upTo(25_000)).then(() => world.pick(waiter.links).kill());
    await world.contend(waiter, RECOVERY_MS);
  },

  async "two servers restart under a running client, while the third stays down"(world) {
    const [a, b, c] = (await world.deploy(world.pick(["VVV", "VVD"]))) as Three;
    const host = world.newHost([a, b, c]);
    await world.nudge(host, 1);
    host.links[2]?.kill();

    for (const server of [a, b]) server.restart();
    await world.contend(host, RECOVERY_MS);
  },

  async "an operator forces two restarted servers to go on without the third"(world) {
    const [a, b, c] = (await world.deploy("VVV")) as Three;
    await world.silence(await world.hold([a, b, c]));
    for (const server of [a, b]) server.restart();

    const operator = world.newHost([a, b, c], { without: [c] });
    await world.until(operator.locker.admin.bootstrap({ force: true }));
    await world.contend(world.newHost([a, b, c], { without: [c] }), RECOVERY_MS);
  },

  async "a hook runs init after a majority has restarted"(world) {
    const [a, b, c] = (await world.deploy("VVV")) as Three;
    await world.silence(await world.hold([a, b, c]));
    for (const server of [a, b]) server.restart();

    await world.init([a, b, c]);
    await world.init([a, b, c], { force: true });
    await world.contend([a, b, c], RECOVERY_MS);
  },

  async "a server is replaced while the old one still serves its connections"(world) {
    const [a, b, c] = (await world.deploy("VVV")) as Three;
    const replaced = [new Server(a.backend.name, world.time, { durable: false }), b, c];
    await world.nudge(world.newHost(replaced), 3_000 + world.upTo(5_000));

    await world.silence(await world.hold(world.newHost([a, b, c], { without: [c] }), 10_000));
    await world.contend(replaced, RECOVERY_MS);
  },

  async "a quarantined server evicts a lock, and another restarts"(world) {
    const [a, b, c] = (await world.deploy("VVV")) as Three;
    const holder = await world.hold(world.newHost([a, b, c], { without: [c] }));
    b.evict();
    await world.time.advance(6_000 + world.upTo(3_000));
    await world.until(holder.lease.extend());
    await world.silence(holder);

    b.evict(KEY);
    a.restart();
    await world.contend([a, b, c], 2 * RECOVERY_MS);
  },

  async "one server restarts from a snapshot with a released lock"(world) {
    const servers = await world.deploy("VVV");
    const restarted = world.pick(servers);
    const { lease } = await world.hold(servers);
    await restarted.save();
    await world.until(lease.release());
    await world.time.advance(100 + world.upTo(5_000));

    await restarted.restartFromSnapshot();
    await world.contend(servers, 1_000);
  },

  // Minimum holds

  async "three replicas keep trying a job while the servers restart one by one"(world) {
    const servers = await world.deploy(world.pick(["VVV", "VVD", "VVVVV"]));
    const replicas = [1, 2, 3].map(() => world.newHost(servers));
    for (const { links } of replicas)
      world.pick(links).setDelay({ toMs: [1, world.upTo(900)], backMs: [1, 5] });
    await world.tryJob(replicas, "ran");

    const volatile = servers.filter(({ backend }) => !backend.capabilities.durable);
    for (const server of volatile) {
      server[world.pick(["restart", "flush"] as const)]();
      await world.nudge(world.pick(replicas), RECOVERY_MS);
      // While any server has the hold, the job is skipped.
      await world.tryJob(replicas, server === servers.at(-1) ? "QUARANTINED" : "skipped");
    }
    await world.time.advance(HOLD_MS);
    await world.tryJob(replicas, "ran");
  },

  async "all servers restart during a hold, and pass for new by the next try"(world) {
    const servers = await world.deploy(world.pick(["V", "VVV"]));
    await world.tryJobOnce(servers, "ran");

    for (const server of servers) server.restart();
    await world.time.advance(RECOVERY_MS + world.upTo(HOLD_MS / 2));
    await world.tryJobOnce(servers, "QUARANTINED");
    await world.contend(servers, PROMPT_MS);
  },

  async "all servers restart from snapshots that predate a hold"(world) {
    const servers = world.newServers(world.pick(["V", "VVV"]));
    await world.time.advance(2 * HOLD_MS);
    await world.tryJobOnce(servers, "ran");
    await world.time.advance(2 * HOLD_MS);
    for (const server of servers) await server.save();
    await world.tryJobOnce(servers, "ran");

    for (const server of servers) await server.restartFromSnapshot();
    if (world.pick([true, false])) for (const server of servers) await server.reincarnateAsOlderVersion();
    await world.tryJobOnce(servers, "QUARANTINED");
  },

  async "servers restart between two runs of a daily job"(world) {
    const servers = await world.deploy(world.pick(["V", "VVV", "VVD"]));
    await world.tryJobOnce(servers, "ran");
    await world.time.advance(HOLD_MS);

    const isFromSnapshot = world.pick([true, false]);
    for (const server of servers.filter(({ backend }) => !backend.capabilities.durable)) {
      if (isFromSnapshot) await server.save().then(() => server.restartFromSnapshot());
      else server.restart();
    }
    await world.time.advance(HOLD_MS + 1_000);
    await world.tryJobOnce(servers, "ran");
  },

  async "a job starts on new servers"(world) {
    await world.tryJobOnce(world.newServers(world.pick(["D", "VVD"])), "ran");

    const unvouched = world.newServers("VVV");
    await world.time.advance(HOLD_MS / 2);
    await world.tryJobOnce(unvouched, "QUARANTINED");
    await world.time.advance(HOLD_MS / 2 + 1_000);
    await world.tryJobOnce(unvouched, "ran");
  },

  async "an operator makes up for a missed init, under a running client"(world) {
    const servers = world.newServers(world.pick(["V", "VVV"]));
    const host = world.newHost(servers);
    await world.nudge(host, RECOVERY_MS);
    await world.tryJob([host], "QUARANTINED");

    await world.init(servers, { assumeNew: true });
    await world.tryJob([host], "ran");
    for (const server of servers) server.restart();
    await world.tryJobOnce(servers, "QUARANTINED");
  },

  async "an operator assumes that servers are new, after a majority has lost a lease"(world) {
    const [a, b, c] = (await world.deploy(world.pick(["VVV", "VVD"]))) as Three;
    await world.silence(await world.hold([a, b, c]));
    for (const server of [a, b]) server.restart();

    await world.init([a, b, c], { assumeNew: true });
    await world.contend([a, b, c], RECOVERY_MS);
  },

  async "an operator assumes that servers are new, while the only one with a hold is silent"(world) {
    const [a, b, c] = (await world.deploy("VVV")) as Three;
    await world.tryJobOnce([a, b, c], "ran");
    for (const server of [a, b]) server.restart();
    await world.nudge(world.newHost([a, b, c]), RECOVERY_MS);

    await world.succeeds(world.init([a, b, c], { assumeNew: true, without: [c] }));
    await world.tryJob([world.newHost([a, b, c], { without: [c] })], "QUARANTINED");
  },

  async "an operator's assumption is delayed until its server has lost a hold"(world) {
    const [a] = world.newServers("V") as Three;
    await world.nudge(world.newHost([a]), RECOVERY_MS);
    const slow = world.newHost([a]);
    slow.links[0]?.setDelay({ toMs: [50, 50], backMs: [1, 1] });
    const assuming = world.succeeds(slow.locker.admin.bootstrap({ assumeNew: true }));
    // The command has read the server twice, and its write begins with the next read.
    await world.time.advance(120);
    slow.links[0]?.hang();

    await world.init([a], { assumeNew: true });
    await world.tryJobOnce([a], "ran");
    a.restart();
    await world.nudge(world.newHost([a]), 1);
    slow.links[0]?.resume();
    await world.until(assuming);
    await world.time.advance(RECOVERY_MS);
    await world.tryJobOnce([a], "QUARANTINED");
  },

  async "a change brings in servers that have been running, but lack a hold"(world) {
    const next = world.newServers(world.pick(["V", "D", "VVV"]));
    await world.time.advance(2 * HOLD_MS);
    const old = await world.deploy("V");
    await world.tryJobOnce(old, "ran");

    await world.change(next, { remove: old });
    await world.tryJobOnce(next, "QUARANTINED");
  },

  // Wrong memberships

  async "clients have a subset, a superset, other servers or another maxValidityMs"(world) {
    const [a, b, c] = (await world.deploy(world.pick(["VVV", "VVD"]))) as Three;
    const [d, e] = world.newServers(world.pick(["VV", "VD"])) as Three;
    const holder = await world.hold(world.newHost([a, b, c], { without: [a] }));

    for (const membership of [[a], [a, b], [a, b, d], [a, d, e], [a, b, c, d, e]])
      await world.refuse(world.newHost(membership));
    await world.refuse(world.newHost([a, b, c], { maxValidityMs: 2 * TTL_MS }));

    await world.until(holder.lease.release());
    await world.contend([a, b, c], PROMPT_MS);
  },

  async "a wrong membership starts while the one server that would refuse it is silent"(world) {
    const [a, b, c] = (await world.deploy("VVV")) as Three;
    const [d, e] = world.newServers("VD") as Three;
    await world.hold([a, b, c]);

    await world.until(world.tryToHold(world.newHost([d, e, a], { without: [a] })));
  },

  async "a wrong membership takes a restarted server, until an operator repairs it"(world) {
    const [a, b, c] = (await world.deploy("VVV")) as Three;
    const holder = await world.hold([a, b, c]);
    a.restart();
    await world.nudge(world.newHost([a]), 1);

    await world.nudge(holder, 1_000);
    await world.refuse(holder);

    await world.until(world.newHost([a, b, c]).locker.admin.changeServers());
    await world.contend(holder, RECOVERY_MS);
  },

  async "a wrong membership takes a restarted server and its lock, and the right clients learn of it late"(
    world,
  ) {
    const [a, b, c] = (await world.deploy("VVV")) as Three;
    a.restart();
    await world.time.advance(RECOVERY_MS);
    const stray = await world.hold([a]);

    // Nothing can prevent the second grant, but the reply of A must end it.
    const host = world.newHost([a, b, c]);
    const lateMs = 50 + world.upTo(1_000);
    host.links[0]?.setDelay({ toMs: [lateMs, lateMs], backMs: [1, 1] });
    const keepAlive = world.pick([true, false]);
    const lease = await world.until(host.locker.acquire(KEY, { ttlMs: TTL_MS, keepAlive }));
    await world.time.advance(lateMs + 50);
    if (stray.lease.remainingMs > 0 && lease.remainingMs > 0) world.wrong.add("the lock has two holders");
  },

  async "a server restarts under a client that a change has left behind"(world) {
    const [a, b, c] = (await world.deploy("VVV")) as Three;
    const [d] = world.newServers("V") as Three;
    const forgotten = world.newHost([a, b, c]);
    await world.nudge(forgotten, 1);
    await world.change([a, b, d], { remove: [c] });
    await world.refuse(forgotten);

    a.restart();
    await world.nudge(forgotten, 1_000);
    await world.contend([a, b, d], RECOVERY_MS);
  },

  async "a server is listed twice under a pinned id"(world) {
    const [a, b, c] = (await world.deploy("VVV", PINNED)) as Three;
    await world.hold(world.newHost([a, b, c], { ...PINNED, without: [a] }));

    await world.refuse(world.newHost([a, a, c], { ...PINNED, hasOtherNames: true }), "SAME_BACKEND");
  },

  async "a host reaches the only server through a tunnel"(world) {
    const servers = await world.deploy("D");
    await world.contend(world.newHost(servers, { hasOtherNames: true }), PROMPT_MS);
  },

  async "a host with other names for the servers pins the id"(world) {
    const servers = await world.deploy("VVV", PINNED);
    await world.refuse(world.newHost(servers, { hasOtherNames: true }));
    await world.contend(world.newHost(servers, { ...PINNED, hasOtherNames: true }), PROMPT_MS);
  },

  // Changes

  async "a change is killed and repeated, while clients of both memberships compete"(world) {
    const old = await world.deploy(world.pick(["V", "VVV", "VVD", "VVVVV"]));
    const kept = old.slice(0, world.pick([1, 2, 3]));
    const next = [...kept, ...world.newServers(world.pick(["", "V", "D", "VV"]))];
    const settings = { maxValidityMs: world.pick([TTL_MS / 3, 2 * TTL_MS]) };
    const remove = old.slice(kept.length);
    const options = { ...settings, remove, without: world.pick([[], remove.slice(-1)]) };
    const rivals = [world.newHost(old), world.newHost(next, settings)];

    for (let left = 3; left > 0; left--) {
      for (const rival of rivals) {
        for (const link of rival.links) link[world.pick(["kill", "revive", "revive"] as const)]();
        await world.until(world.tryToHold(rival));
      }
      let writes = Math.ceil(world.upTo(remove.length + 2 * next.length));
      await world.interruptChange(next, options, () => --writes === 0);
      await world.time.advance(world.pick([0, RECOVERY_MS, 2 * RECOVERY_MS]));
    }

    // Once the old membership has been replaced on every server, a silent server must be left out.
    if (!(await world.succeeds(world.change(next, options))))
      await world.change(next, { ...settings, remove: remove.slice(0, -1) });
    await world.refuse(world.newHost(old));
    await world.contend(world.newHost(next, settings), 2 * RECOVERY_MS);
  },

  async "a change reaches only one server before it fails"(world) {
    const [a, b, c] = (await world.deploy("DDD")) as Three;
    const [d] = world.newServers("D") as Three;
    for (const server of [b, c, d]) server.losesMembershipWrites = true;
    await world.succeeds(world.change([a, b, d], { remove: [c] }));
    for (const server of [b, c, d]) server.losesMembershipWrites = false;

    await competeApart(
      world,
      world.newHost([a, b, c], { without: [a] }),
      world.newHost([a, b, d], { without: [b] }),
    );
  },

  async "a change retires only one server, under a holder"(world) {
    const [a, b, c] = (await world.deploy("DDD")) as Three;
    const [d] = world.newServers("D") as Three;
    const holder = await world.hold([a, b, c]);
    for (const server of [b, c, d]) server.losesMembershipWrites = true;
    await world.succeeds(world.change([a, b, d], { remove: [c] }));

    await world.nudge(holder, 1_000);
    await world.refuse(holder);
    if (holder.lease.signal.aborted) world.wrong.add("a good lease was lost");
    if (await world.succeeds(world.until(holder.lease.extend())))
      world.wrong.add("a stopped client has extended its lease");
  },

  async "a change shortens maxValidityMs under a frozen or partitioned holder"(world) {
    const old = await world.deploy("D");
    const next = [...old, ...world.newServers("DD")];
    await world.silence(await world.hold(old));

    await world.change(next, { maxValidityMs: TTL_MS / 3 });
    await world.contend(world.newHost(next, { maxValidityMs: TTL_MS / 3 }), RECOVERY_MS);
  },

  async "a change leaves out a quorum of the old membership"(world) {
    const [a, b, c] = (await world.deploy("VVV")) as Three;
    const next = [a, ...world.newServers("VV")];
    if (await world.succeeds(world.change(next, { remove: [b, c], without: [b, c] })))
      await competeApart(world, world.newHost([a, b, c], { without: [a] }), world.newHost(next));
    else await world.contend([a, b, c], PROMPT_MS);
  },

  async "a takeover only reaches a server that was removed from the stored voters"(world) {
    // The voters keep their memberships, so that our client can stand in for one of the earlier version.
    const voters = await world.deploy("DD");
    const [removed] = (await world.deploy("D")) as Three;
    await removed.storeVoters("d1/4.x/r/a.b/2/was:a.b.r");

    if (await world.succeeds(world.change([removed], { rename: true })))
      await competeApart(world, world.newHost(voters), world.newHost([removed]));
  },

  async "a takeover meets an interrupted change of the stored voters"(world) {
    const old = await world.deploy("DDD");
    const [d, e] = (await world.deploy("DD")) as Three;
    await d.storeVoters("d1/3.x/d/a.b.c.d.e/4/was:a.b.c");
    await e.storeVoters("d1/3.x/e/a.b.c.d.e/4/was:a.b.c");

    if (await world.succeeds(world.change([d, e], {})))
      await competeApart(world, world.newHost(old), world.newHost([d, e]));
  },

  async "a change retires and sets up a server that keeps losing its record"(world) {
    const [a, b, c] = (await world.deploy("VVV")) as Three;
    const settings = { maxValidityMs: TTL_MS / 3 };
    await world.silence(await world.hold([a, b, c]));
    const changing = world.change([a, b, c], settings);
    void world.time.sleep(1_000 + world.upTo(10_000)).then(() => a.flush());

    await changing;
    await world.contend(world.newHost([a, b, c], settings), RECOVERY_MS);
  },

  async "a backup brings the old membership back while a change waits for the old leases"(world) {
    const [a] = (await world.deploy("V")) as Three;
    const restore = await a.backUp();
    const settings = { maxValidityMs: TTL_MS / 10 };
    const holder = world.newHost([a]);
    const lease = await world.until(holder.locker.acquire(KEY, { ttlMs: TTL_MS, keepAlive: false }));
    void world.time.sleep(1_000).then(async () => {
      await restore();
      await world.succeeds(holder.locker.acquire("report", { waitMs: 100 }));
      await world.time.sleep(20_000);
      await world.succeeds(lease.extend());
      a.evict(KEY);
    });

    if (await world.succeeds(world.change([a], settings))) {
      await world.until(world.newHost([a], settings).locker.acquire(KEY));
      if (lease.remainingMs > 0) world.wrong.add("the lock has two holders");
    }
  },

  async "an operator changes a setting through a tunnel"(world) {
    const servers = await world.deploy(world.pick(["V", "D", "VVD"]));
    const settings = { maxValidityMs: world.pick([TTL_MS / 3, 2 * TTL_MS]) };
    if (await world.succeeds(world.change(servers, { ...settings, hasOtherNames: true })))
      world.wrong.add("the servers expect the tunnel's addresses");
    await world.contend(servers, PROMPT_MS);

    await world.change(servers, settings);
    await world.contend(world.newHost(servers, settings), 2 * RECOVERY_MS);
  },

  async "a rename is interrupted when all servers but one have their new membership"(world) {
    const servers = await world.deploy(world.pick(["VVD", "DDD", "VVVVD"]));
    const options = { maxValidityMs: world.pick([TTL_MS / 3, TTL_MS]), hasOtherNames: true };
    await world.silence(await world.hold(servers));
    const [slow] = servers as Three;
    slow.onMembershipWrite = () => (slow.losesMembershipWrites = true);
    await world.succeeds(world.change(servers, { ...options, rename: true }));
    await world.time.advance(100);
    slow.onMembershipWrite = () => undefined;
    slow.losesMembershipWrites = false;

    await world.change(servers, { ...options, rename: true });
    await world.contend(world.newHost(servers, options), RECOVERY_MS);
    await world.refuse(world.newHost(servers));
  },

  async "a change moves to copies that nothing gives away"(world) {
    const old = await world.deploy(world.pick(["D", "DDD"]));
    const copies = await world.copy(old, { isDetectable: false });

    if (await world.succeeds(world.change(copies, {})))
      return competeApart(world, world.newHost(old), world.newHost(copies));
    await world.silence(await world.hold(old));
    await world.change(copies, { remove: old });
    await world.contend(copies, RECOVERY_MS);
    await world.refuse(world.newHost(old));
  },

  async "a change renames servers that were loaded from backups of the old ones"(world) {
    const old = await world.deploy(world.pick(["V", "VVV"]));
    const copies = await world.copy(old, { isDetectable: true });

    for (const rename of [false, true, true]) {
      if (await world.succeeds(world.change(copies, { rename })))
        return competeApart(world, world.newHost(old), world.newHost(copies));
    }
    await world.change(copies, { remove: old });
    await world.refuse(world.newHost(old));
    await world.contend(copies, RECOVERY_MS);
  },

  async "a move to a copy of the only server is interrupted once the original is retired"(world) {
    const old = await world.deploy("D");
    const copies = await world.copy(old, { isDetectable: false });
    const [copy] = copies as Three;
    await world.silence(await world.hold(old));
    copy.losesMembershipWrites = true;
    await world.succeeds(world.change(copies, { remove: old }));
    await world.time.advance(100);
    copy.losesMembershipWrites = false;

    await world.change(copies, { remove: old });
    await world.contend(copies, RECOVERY_MS);
  },

  async "a move to a copy of the only server removes another lone server instead"(world) {
    const first = await world.deploy("D");
    const second = await world.deploy("D");
    const copies = await world.copy(second, { isDetectable: false });

    if (await world.succeeds(world.change(copies, { remove: first })))
      await competeApart(world, world.newHost(second), world.newHost(copies));
    else await world.contend(second, RECOVERY_MS);
  },

  async "a change moves back to the removed servers, and forgets those that replaced them"(world) {
    const kinds = world.pick(["V", "D", "VVV"]);
    const first = await world.deploy(kinds);
    const second = world.newServers(kinds);
    await world.change(second, { remove: first });

    for (const rename of [false, true]) {
      if (await world.succeeds(world.change(first, { rename })))
        return competeApart(world, world.newHost(second), world.newHost(first));
    }
    await world.change(first, { remove: second });
    await world.refuse(world.newHost(second));
    await world.contend(first, RECOVERY_MS);
  },

  async "a move to a copy is refused for long locks, and then tried as a rename"(world) {
    const old = await world.deploy("V");
    const copies = await world.copy(old, { isDetectable: true });

    await world.succeeds(world.change(copies, { othersAreStopped: true, force: false }));
    if (await world.succeeds(world.change(copies, { rename: true })))
      await competeApart(world, world.newHost(old), world.newHost(copies));
    else await world.contend(old, RECOVERY_MS);
  },

  async "a change reaches none of the old servers"(world) {
    const old = await world.deploy("VVV");
    const next = world.newServers("VVV");
    if (await world.succeeds(world.change(next, { remove: old, without: old })))
      await competeApart(world, world.newHost(old), world.newHost(next));
    else await world.contend(old, PROMPT_MS);
  },

  async "a change misses a server that both memberships have"(world) {
    const [a, b, c] = (await world.deploy("VVV")) as Three;
    const next = [a, b, c, ...world.newServers("VV")];
    const membership = (await world.succeeds(world.change(next, { without: [c] }))) ? next : [a, b, c];

    const host = world.newHost(membership);
    await world.nudge(host, 1);
    await world.contend(host, RECOVERY_MS);
  },

  async "a change swaps a silent server, and keeps the pinned id"(world) {
    const [a, b, c] = (await world.deploy("VVV", PINNED)) as Three;
    const next = [a, b, ...world.newServers("V")];
    const old = world.newHost([a, b, c], { ...PINNED, without: [b] });
    if (await world.succeeds(world.change(next, { ...PINNED, remove: [c], without: [c] })))
      await competeApart(world, old, world.newHost(next, { ...PINNED, without: [a] }));
    else await world.contend(old, PROMPT_MS);
  },

  async "the old servers restart from their snapshots, after a change was killed at its first new membership"(
    world,
  ) {
    const old = await world.deploy("VVV");
    const next = world.newServers("V");
    for (const server of old) await server.save();
    await world.interruptChange(next, { remove: old }, ({ isRetired }) => !isRetired);

    for (const server of old) await server.restartFromSnapshot();
    await competeApart(world, world.newHost(old), world.newHost(next));
  },

  async "all servers restart from their snapshots after a change"(world) {
    const old = await world.deploy("VVV");
    const next = [...old, ...world.newServers("VV")];
    await world.silence(await world.hold(old));
    for (const server of old) await server.save();
    await world.change(next, {});

    for (const server of next) await server.restartFromSnapshot();
    await world.contend(next, RECOVERY_MS);
  },
} satisfies Readonly<Record<string, (world: World) => Promise<void>>>;

export type Incident = keyof typeof INCIDENTS;
type Three = readonly [Server, Server, Server];

/** Resolves to what went wrong in one incident. */
export async function runRestartWorld(incident: Incident, seed: number): Promise<readonly string[]> {
  const world = new World(seed);
  await INCIDENTS[incident](world);
  return [...world.wrong];
}

/** Ten hosts ask for a lock each, and a few of them are killed while the servers are being set up. */
async function startReplicas(world: World, servers: readonly Server[], limitMs: number): Promise<void> {
  const askedAtMs = world.time.trueMs();
  const calls = Array.from({ length: 10 }, async (_, i) => {
    const host = world.newHost(servers);
    for (const link of host.links) link.setDelay({ toMs: [0.5, 1 + world.upTo(30)], backMs: [0.5, 5] });
    const call = host.locker.acquire(`job ${i}`, { ttlMs: TTL_MS, keepAlive: false });
    return i < 3
      ? Promise.race([call, world.time.sleep(world.upTo(300)).then(() => world.kill(host))])
      : call;
  });
  await world.until(Promise.all(calls));
  if (world.time.trueMs() - askedAtMs > limitMs) world.wrong.add("locking paused for too long");
}

/** Each host sets up what it can, and asks for the lock once any quarantine is over. */
async function competeApart(world: World, ...hosts: readonly Host[]): Promise<void> {
  for (const host of hosts) await world.nudge(host, 1);
  await world.time.advance(RECOVERY_MS);
  for (const host of hosts) await world.until(world.tryToHold(host));
}

interface Host {
  readonly locker: Locker;
  readonly system: VirtualProcess;
  readonly links: readonly FaultyBackend[];
}

interface Holder extends Host {
  readonly lease: Lease;
}

interface HostOptions extends Pick<LockerOptions, "listId" | "maxValidityMs"> {
  /** The servers that the host can't reach. */
  readonly without?: readonly Server[];
  readonly hasOtherNames?: boolean;
}

interface ChangeOptions extends HostOptions {
  readonly remove?: readonly Server[];
  readonly rename?: boolean;
  readonly othersAreStopped?: boolean;
  /** Default true. */
  readonly force?: boolean;
}

class World {
  readonly time: VirtualTime;
  readonly wrong = new Set<string>();
  #servers = 0;
  #latest: Lease | undefined;
  #ranAtMs = -Infinity;

  constructor(seed: number) {
    this.time = createVirtualTime({ seed, drain: () => new Promise((done) => setImmediate(done)) });
  }

  /** Servers that have been in use for a while. */
  async deploy(kinds: string, options?: HostOptions): Promise<readonly Server[]> {
    const servers = this.newServers(kinds);
    await this.init(servers, options);
    await this.time.advance(RECOVERY_MS);
    return servers;
  }

  /** By default, the host takes the lock for as long as a lease can last. */
  async hold(who: Host | readonly Server[], ttlMs = TTL_MS): Promise<Holder> {
    const host = "locker" in who ? who : this.newHost(who);
    const lease = await this.until(host.locker.acquire(KEY, { ttlMs, keepAlive: false }));
    this.#judge(lease);
    await this.time.advance(100);
    return { ...host, lease };
  }

  /** Resolves to the code of the error, if there is one. Failing to get a lock is always safe. */
  async tryToHold({ locker }: Host, key = KEY): Promise<string | undefined> {
    try {
      const lease = await locker.acquire(key, { ttlMs: TTL_MS, keepAlive: false, waitMs: PROMPT_MS });
      if (key === KEY) this.#judge(lease);
      return undefined;
    } catch (error) {
      if (error instanceof QuorumLockError) return error.code;
      throw error;
    }
  }

  /**
   * The hosts try a job at the same moment. `expected` is what one of them must report. The others may skip,
   * and a skip is only expected if all do.
   */
  async tryJob(hosts: readonly Host[], expected: "ran" | "skipped" | "QUARANTINED"): Promise<void> {
    const job = (): void => {
      if (this.time.trueMs() - this.#ranAtMs < HOLD_MS) this.wrong.add("the job ran twice within its hold");
      this.#ranAtMs = this.time.trueMs();
    };
    const askedAtMs = this.time.trueMs();
    const tries = hosts.map(({ locker }) =>
      locker.tryWithLock("job", { minHoldMs: HOLD_MS }, job).then(
        (ran) => (ran ? "ran" : "skipped"),
        ({ code }: QuorumLockError) => code,
      ),
    );

    const outcomes = new Set<string>(await this.until(Promise.all(tries)));
    if (outcomes.size > 1) outcomes.delete("skipped");
    if ([...outcomes].join() !== expected)
      this.wrong.add(`a job got ${[...outcomes].join()} instead of ${expected}`);
    if (expected === "QUARANTINED" && this.time.trueMs() - askedAtMs > 5 * PROMPT_MS)
      this.wrong.add("a hopeless try kept waiting");
  }

  /** As a crontab does, in a process of its own. */
  async tryJobOnce(servers: readonly Server[], expected: "ran" | "QUARANTINED"): Promise<void> {
    const host = this.newHost(servers);
    await this.tryJob([host], expected);
    await this.until(host.locker.close());
  }

  async refuse(host: Host, code = "DEPLOYMENT_MISMATCH"): Promise<void> {
    const outcome = (await this.until(this.tryToHold(host))) ?? "a lock";
    if (outcome !== code) this.wrong.add(`a client got ${outcome} instead of ${code}`);
  }

  /** For the rest of its lease, the holder sends nothing. */
  async silence({ system, links }: Host): Promise<void> {
    if (this.pick(["frozen", "partitioned"]) === "frozen") system.stall(TTL_MS);
    else for (const link of links) link.kill();
    await this.time.advance(50 + this.upTo(1_000));
  }

  kill({ system, links }: Host): void {
    system.crash();
    for (const link of links) link.kill();
  }

  /** A host asks for the lock with the default wait. It must get it within `limitMs`, and keep it. */
  async contend(who: Host | readonly Server[], limitMs: number): Promise<void> {
    const { locker } = "locker" in who ? who : this.newHost(who);
    const askedAtMs = this.time.trueMs();
    const lease = await this.until(locker.acquire(KEY).catch(() => locker.acquire(KEY)));
    this.#judge(lease);
    if (this.time.trueMs() - askedAtMs > limitMs) this.wrong.add("locking paused for too long");

    await this.time.advance(1_000);
    if (lease.signal.aborted) this.wrong.add("a good lease was lost");
  }

  /** The host keeps trying another key, which makes it read and set up its servers. */
  async nudge({ locker }: Host, forMs: number): Promise<void> {
    const untilMs = this.time.trueMs() + forMs;
    while (this.time.trueMs() < untilMs) {
      // Whether it gets that key doesn't matter.
      await this.until(locker.tryWithLock("report", () => undefined).catch(() => undefined));
      await this.time.advance(300 + this.upTo(400));
    }
  }

  async init(
    servers: readonly Server[],
    { force, assumeNew, ...options }: HostOptions & BootstrapOptions = {},
  ): Promise<void> {
    const { locker } = this.newHost(servers, options);
    await this.until(locker.admin.bootstrap({ force, assumeNew }).then(() => locker.close()));
  }

  async change(next: readonly Server[], options: ChangeOptions): Promise<void> {
    await this.until(this.#startChange(next, options).done);
  }

  /** Kills the command as soon as it has written a membership for which `isLast` is true. */
  async interruptChange(
    next: readonly Server[],
    options: ChangeOptions,
    isLast: (membership: StoredMembership) => boolean,
  ): Promise<void> {
    const { operator, done } = this.#startChange(next, options);
    const servers = [...next, ...(options.remove ?? [])];
    const killed = new Promise<void>((resolve) => {
      for (const server of servers)
        server.onMembershipWrite = (membership) => isLast(membership) && resolve(this.kill(operator));
    });
    await this.until(Promise.race([this.succeeds(done), killed]));
    for (const server of servers) server.onMembershipWrite = () => undefined;
  }

  #startChange(next: readonly Server[], change: ChangeOptions) {
    const { remove = [], rename, othersAreStopped, force = true, ...options } = change;
    const host = this.newHost(next, options);
    const links = remove.map((server) => this.#link(server, host.system, options));
    const done = host.locker.admin.changeServers({ remove: links, rename, othersAreStopped, force });
    return { operator: { ...host, links: [...host.links, ...links] }, done };
  }

  /** New servers of the same kinds, each loaded from a backup of its original. */
  async copy(
    originals: readonly Server[],
    how: { readonly isDetectable: boolean },
  ): Promise<readonly Server[]> {
    const kinds = originals.map(({ backend }) => (backend.capabilities.durable ? "D" : "V"));
    const copies = this.newServers(kinds.join(""));
    for (const [i, copy] of copies.entries()) await copy.loadBackupOf(originals[i] as Server, how);
    return copies;
  }

  newServers(kinds: string): readonly Server[] {
    return Array.from(
      kinds,
      (kind) => new Server(`s${++this.#servers}`, this.time, { durable: kind === "D" }),
    );
  }

  newHost(servers: readonly Server[], options: HostOptions = {}): Host {
    const { listId, maxValidityMs, hasOtherNames = false } = options;
    const system = this.time.process();
    const links = servers.map((server) => this.#link(server, system, options));
    const backends = hasOtherNames
      ? links.map((link, i) => ({ ...link, name: `tunnel-${i}`, client: {} }))
      : links;

    const locker = createLocker({ backends, system, listId, maxValidityMs });
    locker.on("warning", ({ code, message }) => {
      if (code === "INTERNAL_ERROR") this.wrong.add(message);
    });
    return { locker, system, links };
  }

  #link(server: Server, system: VirtualProcess, { without = [] }: HostOptions): FaultyBackend {
    const { sleep, random } = this.time;
    const link = faulty(server.backend, { sleep, random, receive: system.awake });
    link.setDelay({ toMs: [0.5, 1], backMs: [0.5, 1] });
    if (without.includes(server)) link.kill();
    return { ...link, open: (deployment) => ({ ...link.open(deployment), save: () => server.save() }) };
  }

  /** False if the call fails with one of our errors. */
  succeeds(call: Promise<unknown>): Promise<boolean> {
    return call.then(
      () => true,
      (error: unknown) => (error instanceof QuorumLockError ? false : Promise.reject(error as Error)),
    );
  }

  upTo(limit: number): number {
    return this.time.random() * limit;
  }

  pick<T>(choices: readonly T[]): T {
    return choices[Math.floor(this.upTo(choices.length))] as T;
  }

  until<T>(promise: Promise<T>): Promise<T> {
    return this.time.until(promise, { limitMs: 300_000 });
  }

  #judge(lease: Lease): void {
    const previous = this.#latest;
    if (previous !== undefined && previous.remainingMs > 0) this.wrong.add("the lock has two holders");
    if (previous !== undefined && previous.token >= lease.token) this.wrong.add("the token went back");
    this.#latest = lease;
  }
}
