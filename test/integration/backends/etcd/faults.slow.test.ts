/** Faults between a locker and a real etcd. Each gives a coded error in time that names backend and cause. */
import { expect, vi } from "vitest";
import { etcd } from "../../../../src/backends/etcd.js";
import type { BackendSession } from "../../../../src/core/store/backend.js";
import type { BackendErrorCode } from "../../../../src/core/errors/errors.js";
import {
  acquire,
  ALICE,
  BOB,
  eventualFault,
  eventually,
  expectFault,
  grant,
  putInService,
} from "../../../support/kit.js";
import { describeWithServer, describeWithServers } from "../../../support/servers/needs.js";
import { adaptersClient, looking, test, TTL_MS } from "./kit.js";

const MORE = { ttlMs: TTL_MS };

await describeWithServers(["etcd-3.5", "etcd-3.4"], "an etcd that hangs or dies", (name) => {
  test("a full etcd releases locks but grants none, and the health check says why", async ({
    server,
    inService,
    client,
    session: openSession,
    after,
  }) => {
    const running = await server(name, { args: ["--quota-backend-bytes", String(200_000)] });
    const session = await inService(running);
    await grant(session, "k", MORE);
    await grant(session, "kept", MORE);
    const operator = openSession(etcd(client(running)));
    // The session remembers the version of this lock, and will release it without a read.
    await grant(session, "taken", MORE);
    await operator.forceRelease("taken");
    await grant(operator, "taken", { ...MORE, owner: BOB });
    const filler = looking(running);
    after(() => filler.close());
    await eventually("the quota is used up", async () =>
      filler
        .put("filler")
        .value("x".repeat(30_000))
        .then(
          () => false,
          (error: Error) => error.message.includes("space exceeded"),
        ),
    );
    await expectFault(acquire(session, "other", MORE), "BACKEND_OUT_OF_MEMORY", /storage quota is exceeded/);
    expect(await session.release("k", ALICE)).toBe("released");
    expect((await session.inspect("k")).lock).toBeUndefined();
    expect(await session.release("taken", ALICE)).toBe("not-owner");
    expect((await operator.inspect("kept")).lock?.owner).toBe(ALICE);
    expect(await operator.forceRelease("kept")).toBe(true);
    const { findings } = await session.checkHealth();
    expect(findings).toContainEqual(
      expect.objectContaining({
        level: "problem",
        topic: "storage",
        text: expect.stringMatching(/NOSPACE/),
      }),
    );
    // What it advises helps.
    const admin = looking(running);
    after(() => admin.close());
    const { header } = await admin.get("filler").exec();
    await admin.kv.compact({ revision: header.revision, physical: true });
    await admin.maintenance.defragment();
    const { alarms } = await admin.maintenance.alarm({ action: "Get" });
    for (const raised of alarms) await admin.maintenance.alarm({ action: "Deactivate", ...raised });
    await grant(session, "other", MORE);
  });
});

await describeWithServer("etcd-3.5", "an etcd that cannot be reached or refuses", () => {
  test("a missing or wrong password and missing permissions have distinct errors, and the documented permissions suffice", async ({
    server,
    client,
    session,
    after,
  }) => {
    const running = await server("etcd-3.5", { args: ["--auth-token-ttl", "1"] });
    const admin = looking(running);
    after(() => admin.close());
    const { auth } = admin;
    await auth.userAdd({ name: "root", password: "root" });
    await auth.userGrantRole({ user: "root", role: "root" });
    for (const [user, prefix] of [
      ["locks", "ql/"],
      ["others", "others/"],
    ] as const) {
      await auth.userAdd({ name: user, password: "secret" });
      await auth.roleAdd({ name: user });
      const perm = {
        permType: "Readwrite",
        key: Buffer.from(prefix),
        range_end: Buffer.from(`${prefix.slice(0, -1)}0`),
      } as const;
      await auth.roleGrantPermission({ name: user, perm });
      await auth.userGrantRole({ user, role: user });
    }
    await auth.authEnable();
    const by = (who: { username: string; password: string }): BackendSession =>
      session(etcd(client(running, { auth: who })));
    const as = (username: string, password: string): BackendSession => by({ username, password });
    const refused = async (opened: BackendSession, code: BackendErrorCode, words: RegExp): Promise<void> => {
      expect((await eventualFault(() => acquire(opened, "k", MORE), code, words)).effect).toBe("none");
    };
    await refused(session(etcd(client(running))), "BACKEND_AUTH", /user name is empty/);
    await refused(as("locks", "wrong"), "BACKEND_AUTH", /password/);
    await refused(as("others", "secret"), "BACKEND_NO_PERMISSION", /denied by the user's roles/);
    const credentials = { username: "locks", password: "secret" };
    const locks = by(credentials);
    // Passwords are slow to check, and not all of the time for that can be set.
    await eventually("its password is accepted", () => locks.status());
    await putInService(locks);
    await grant(locks, "k", MORE);
    expect(await locks.release("k", ALICE)).toBe("released");
    expect((await locks.checkHealth()).findings.filter(({ level }) => level !== "good")).toEqual([]);
    // Calls whose token is outdated share one new login.
    const logIn = vi.spyOn(adaptersClient().auth, "authenticate");
    const outdated = new Error("etcdserver: revision of auth store is old");
    const range = vi.spyOn(adaptersClient().kv, "range").mockResolvedValue({ kvs: [] } as never);
    range.mockRejectedValueOnce(outdated).mockRejectedValueOnce(outdated);
    await Promise.all(["a", "b"].map((prefix) => locks.list({ prefix, cursor: undefined, pageSize: 1 })));
    expect(logIn).toHaveBeenCalledOnce();
    range.mockRestore();
    await eventually("it has a new token", () => locks.status());
    // The auth token expires after a second without use, and the client gets a new one.
    await new Promise((resolve) => setTimeout(resolve, 2_500));
    await eventually("its password is accepted again", () => grant(locks, "k", MORE));
    // The caller's client has another one from now on.
    credentials.password = "changed";
    const root = client(running, { auth: { username: "root", password: "root" } });
    await root.auth.userChangePassword({ name: "locks", password: "changed" });
    await eventually("its new password is accepted", () => locks.status());
  });
});
