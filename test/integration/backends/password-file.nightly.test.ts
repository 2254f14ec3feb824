/** A new password in `passwordFile`, for the servers that `every/settings.ts` can't give a login. */
import { MongoClient } from "mongodb";
import { expect } from "vitest";
import { eventually, grant, putInService, test } from "../../support/kit.js";
import { describeWithServer } from "../../support/servers/needs.js";
import { startCluster, startSentinel } from "../../support/servers/redis-groups.js";
import { startMemcached } from "../../support/servers/start-memcached.js";
import { startMongodb } from "../../support/servers/start-mongodb.js";
import { startZookeeper } from "../../support/servers/start-zookeeper.js";
import { withPasswordFile } from "./every/password-file.js";
import { PASSWORDS } from "./every/store.js";

const [first = "", second = ""] = PASSWORDS;

await describeWithServer("mongodb-8", "passwordFile", () => {
  test("is read again when the driver's pool grows, and no connection was lost", async ({
    session,
    after,
  }) => {
    const server = await startMongodb("mongodb-8", { args: ["--auth"] });
    after(() => server.stop());
    const nobody = new MongoClient(server.url);
    const root = new MongoClient(server.url, { auth: { username: "root", password: "root" } });
    after(() => Promise.all([nobody.close(), root.close()]));
    await nobody.db("admin").command({ createUser: "root", pwd: "root", roles: ["root"] });
    const roles = [{ role: "readWrite", db: "quorum_lock" }];
    await root.db("admin").command({ createUser: "locks", pwd: first, roles });

    const { backend, write } = await withPasswordFile(server.url.replace("//", "//locks@"), after);
    const opened = session(backend);
    await eventually("the login", () => putInService(opened));
    // These are the documented permissions.
    expect((await opened.checkHealth()).findings.at(-1)).toMatchObject({ isUnread: true });

    await root.db("admin").command({ updateUser: "locks", pwd: second });
    await write(second);
    const burst = () => Promise.all(Array.from({ length: 20 }, () => grant(opened, crypto.randomUUID())));
    await eventually("the new login", burst);
    await server.restart("kept");
    await eventually("the login after a restart", () => opened.status());
  });
});

await describeWithServer("redis-7", "passwordFile", () => {
  test.for(["cluster", "sentinel"])("is read again for a %s", async (kind, { session, after }) => {
    const group = kind === "cluster" ? await startCluster() : await startSentinel();
    after(() => group.stop());
    const [primary = expect.fail("no server"), place] =
      "nodes" in group
        ? [group.nodes[0], `${group.nodes[0]?.port}?durable=true`]
        : [group.master, `${group.sentinel.port}/${group.masterName}`];
    await primary.cli("ACL", "SETUSER", "locks", "on", `>${first}`, "~*", "&*", "+@all");
    const { backend, write } = await withPasswordFile(`redis+${kind}://locks@127.0.0.1:${place}`, after);
    const opened = session(backend);
    await eventually("the login", () => opened.status());

    await write(second);
    await primary.cli("ACL", "SETUSER", "locks", "resetpass", `>${second}`);
    await primary.cli("CLIENT", "KILL", "USER", "locks");
    await eventually("the new login", () => opened.status());
  });
});

// Debian's memcached can't check a password, and ZooKeeper accepts any. Both get it in plain text.
for (const [name, kind, start] of [
  ["memcached-1.6.38", "memcached", () => startMemcached("memcached-1.6.38")],
  ["zookeeper", "zookeeper", () => startZookeeper()],
] as const) {
  await describeWithServer(name, "passwordFile", () => {
    test("is read again for a new connection", async ({ session, proxyTo, after }) => {
      const server = await start();
      after(() => server.stop());
      const proxy = await proxyTo(server);
      const { backend, write } = await withPasswordFile(`${kind}://locks@127.0.0.1:${proxy.port}`, after);
      const opened = session(backend);
      const sends = (password: string) =>
        eventually("the password is sent", async () => {
          proxy.record();
          proxy.drop();
          await opened.status().catch(() => undefined);
          return proxy.sent().includes(password);
        });

      await sends(first);
      await write(second);
      await sends(second);
    });
  });
}
