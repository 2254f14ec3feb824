/** An etcd whose authentication changes. It refuses a JSON Web Token after any change of a user. */
import { generateKeyPairSync } from "node:crypto";
import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect } from "vitest";
import { etcd } from "../../../../src/backends/etcd.js";
import { ALICE, grant, putInService } from "../../../support/kit.js";
import { describeWithServers } from "../../../support/servers/needs.js";
import { expectWakeUp } from "../every/kit.js";
import { looking, test, TTL_MS } from "./kit.js";

const SERVERS = ["etcd-3.5", "etcd-3.4"] as const;

const MORE = { ttlMs: TTL_MS };

await describeWithServers(SERVERS, "a password", (name) => {
  test("works before authentication is enabled, while it is, and after it is disabled", async ({
    server,
    client,
    session,
    after,
  }) => {
    const running = await server(name, { args: ["--bcrypt-cost", "4"] });
    const nobody = looking(running);
    after(() => nobody.close());
    await nobody.auth.userAdd({ name: "root", password: "root" });
    await nobody.auth.userGrantRole({ user: "root", role: "root" });
    const auth = { username: "root", password: "root" };
    const opened = session(etcd(client(running, { auth })));
    await putInService(opened);
    await grant(opened, "held", MORE);

    const changes = [() => nobody.auth.authEnable(), () => client(running, { auth }).auth.authDisable()];
    for (const [i, change] of changes.entries()) {
      await change();
      const asked = Array.from({ length: 20 }, (_, n) => grant(opened, `k-${i}-${n}`, MORE));
      const extended = opened.extend({ key: "held", owner: ALICE, token: 1n, mayHeal: false, ...MORE });
      expect((await extended).kind).toBe("extended");
      await Promise.all(asked);
      await expectWakeUp(opened);
    }
  });
});

await describeWithServers(SERVERS, "JSON Web Tokens", (name) => {
  test("requests log in again after a user was added", async ({ server, client, session, after }) => {
    const folder = await mkdtemp(join(tmpdir(), "quorum-lock-jwt-"));
    after(() => rm(folder, { recursive: true }));
    const { publicKey, privateKey } = generateKeyPairSync("rsa", {
      modulusLength: 2_048,
      publicKeyEncoding: { type: "spki", format: "pem" },
      privateKeyEncoding: { type: "pkcs8", format: "pem" },
    });
    await writeFile(join(folder, "public.pem"), publicKey);
    await writeFile(join(folder, "private.pem"), privateKey);
    const tokens = `jwt,pub-key=${folder}/public.pem,priv-key=${folder}/private.pem,sign-method=RS256,ttl=10m`;
    const running = await server(name, { args: ["--auth-token", tokens, "--bcrypt-cost", "4"] });
    const nobody = looking(running);
    after(() => nobody.close());
    await nobody.auth.userAdd({ name: "root", password: "root" });
    await nobody.auth.userGrantRole({ user: "root", role: "root" });
    await nobody.auth.authEnable();
    const auth = { username: "root", password: "root" };
    const sessions = [1, 2].map(() => session(etcd(client(running, { auth }))));
    for (const each of sessions) await putInService(each);
    for (const [i, each] of sessions.entries()) {
      await grant(each, `held-${i}`, MORE);
      await client(running, { auth }).auth.userAdd({ name: `newcomer-${i}`, password: "secret" });
      const asked = Array.from({ length: 20 }, (_, n) => grant(each, `k-${i}-${n}`, MORE));
      const extended = each.extend({ key: `held-${i}`, owner: ALICE, token: 1n, mayHeal: false, ...MORE });
      expect((await extended).kind).toBe("extended");
      await Promise.all(asked);
    }
  });
});
