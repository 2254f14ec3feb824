/** What `check` says about setups that only some stores have. */
import { Etcd3 } from "etcd3";
import zookeeper from "node-zookeeper-client";
import { expect } from "vitest";
import { adminCommand, startReplicaSet } from "../../support/servers/mongodb-replica-set.js";
import { describeWithServer } from "../../support/servers/needs.js";
import { eventually } from "../../support/kit.js";
import type { RunningCli } from "./running-cli.js";
import { test } from "./with-servers.js";
import { addToSummary } from "../../support/summary.js";

type Cli = (args: readonly string[]) => RunningCli;

interface Outcome {
  readonly code: unknown;
  readonly text: string;
}

async function check(cli: Cli, url: string): Promise<Outcome> {
  const run = cli(["check", "--backend", url]);
  return { code: await run.exited, text: run.stdout().replaceAll(/\s+/g, " ") };
}

/** Repeats `check` if a request times out on a busy machine, since that says nothing about permissions. */
async function checkPermissions(cli: Cli, url: string): Promise<Outcome> {
  let outcome: Outcome = { code: undefined, text: "" };
  await eventually("check gets a response", async () => {
    outcome = await check(cli, url);
    const hasTimedOut = outcome.text.includes("the server may still execute the request");
    if (hasTimedOut) addToSummary("repeated", `a request of check timed out on ${new URL(url).protocol}`);
    return !hasTimedOut;
  });
  return outcome;
}

async function lock(cli: Cli, url: string): Promise<Outcome> {
  const run = cli(["run", "--backend", url, "--key", "job", "--wait", "20s", "--", "true"]);
  return { code: await run.exited, text: run.stderr() };
}

/** Both the error of a lock and `check` must name the place, and following their advice must help. */
async function expectAdvice(
  cli: Cli,
  urls: { denied: string; advised: string },
  place: string,
): Promise<void> {
  for (const { code, text } of [await lock(cli, urls.denied), await checkPermissions(cli, urls.denied)]) {
    expect(code).not.toBe(0);
    expect(text).toContain(place);
  }
  expect(await lock(cli, urls.advised)).toMatchObject({ code: 0 });
  expect(await checkPermissions(cli, urls.advised)).toMatchObject({ code: 0 });
}

/** The dashboard takes no test lock either. */
async function expectNoQuorumForReader(cli: Cli, urls: { reader: string; writer: string }): Promise<void> {
  const votesOf = async (url: string): Promise<unknown> => {
    const run = cli(["check", "--read-only", "--json", "--backend", url]);
    await run.exited;
    const { backends, votes } = JSON.parse(run.stdout()) as { backends: { state: string }[]; votes: number };
    return [backends[0]?.state, votes];
  };
  expect(await votesOf(urls.writer)).toEqual(["voting", 1]);
  expect(await votesOf(urls.reader)).toEqual(["refused", 0]);
}

await describeWithServer("mongodb-8", "check on MongoDB", () => {
  test("has no complaint about a healthy replica set", async ({ cli, onTestFinished }) => {
    const set = await startReplicaSet("mongodb-8");
    onTestFinished(() => set.stop());
    await lock(cli, set.url);

    const { code, text } = await check(cli, set.url);
    expect(text).not.toMatch(/warning +(quorum|restart|role)/);
    expect(code).toBe(0);
  });

  test("names an arbiter, and fails once the secondary is down", async ({ cli, onTestFinished }) => {
    const set = await startReplicaSet("mongodb-8", [{}, { priority: 0 }, { arbiterOnly: true }]);
    onTestFinished(() => set.stop());
    await lock(cli, set.url);
    expect((await check(cli, set.url)).text).toContain(`an arbiter (127.0.0.1:${set.members[2]?.port})`);

    await set.members[1]?.kill();

    expect(await check(cli, set.url)).toMatchObject({
      code: 1,
      text: expect.stringContaining("cannot grant locks"),
    });
  });

  test("names the lock's database to a user who may only use the application's", async ({ cli, started }) => {
    const server = await started("mongodb-8", { args: ["--auth"] });
    // Without a login, only the first user can be created.
    await adminCommand(server, { createUser: "root", pwd: "secret", roles: ["root"] });
    const asRoot = { url: server.url.replace("//", "//root:secret@") };
    await adminCommand(asRoot, {
      createUser: "app",
      pwd: "secret",
      roles: [{ role: "readWrite", db: "shop" }],
    });

    const denied = `${server.url.replace("//", "//app:secret@")}/shop?authSource=admin`;
    await expectAdvice(cli, { denied, advised: `${denied}&database=shop` }, "readWrite role on quorum_lock");

    await adminCommand(asRoot, {
      createUser: "reader",
      pwd: "secret",
      roles: [{ role: "read", db: "shop" }],
    });
    const writer = `${denied}&database=shop`;
    await expectNoQuorumForReader(cli, { writer, reader: writer.replace("//app:", "//reader:") });
  });
});

await describeWithServer("etcd-3.5", "check on etcd", () => {
  test("names the key prefix to a user who may only use the team's", async ({
    cli,
    started,
    onTestFinished,
  }) => {
    const { port } = await started("etcd-3.5", { args: ["--bcrypt-cost", "4"] });
    const admin = new Etcd3({ hosts: `http://127.0.0.1:${port}` });
    onTestFinished(() => admin.close());
    for (const name of ["root", "billing", "reader"]) {
      await (await admin.user(name).create("secret")).addRole(await admin.role(name).create());
    }
    await admin
      .role("billing")
      .grant({ permission: "Readwrite", range: admin.range({ prefix: "billing/" }) });
    await admin.role("reader").grant({ permission: "Read", range: admin.range({ prefix: "billing/" }) });
    await admin.auth.authEnable();

    const denied = `etcd://billing:secret@127.0.0.1:${port}`;
    await expectAdvice(cli, { denied, advised: `${denied}?prefix=billing` }, 'the keys under "ql/"');

    const writer = `${denied}?prefix=billing`;
    await expectNoQuorumForReader(cli, { writer, reader: writer.replace("//billing:", "//reader:") });
  });
});

await describeWithServer("consul", "check on Consul", () => {
  test("names the key prefix to a token that may only use the team's", async ({ cli, started }) => {
    const master = "11111111-2222-3333-4444-555555555555";
    // The harness needs the default token to see that the server is ready.
    const acl = `acl { enabled = true default_policy = "deny" tokens { master = "${master}" agent = "${master}" default = "${master}" } }`;
    const { port } = await started("consul", { args: ["-hcl", acl] });
    const put = async (path: string, fields: object): Promise<Record<string, string>> => {
      const request = { method: "PUT", headers: { "X-Consul-Token": master }, body: JSON.stringify(fields) };
      return (await (await fetch(`http://127.0.0.1:${port}/v1/acl/${path}`, request)).json()) as Record<
        string,
        string
      >;
    };
    const Rules =
      'key_prefix "billing/" { policy = "write" } key_prefix "quorum-lock/server" { policy = "write" }';
    await put("policy", { Name: "billing", Rules });
    const { SecretID } = await put("token", { Policies: [{ Name: "billing" }] });

    const denied = `consul://:${SecretID}@127.0.0.1:${port}`;
    await expectAdvice(cli, { denied, advised: `${denied}?prefix=billing` }, 'the keys under "quorum-lock/"');

    await put("policy", { Name: "reader", Rules: Rules.replaceAll("write", "read") });
    const reader = await put("token", { Policies: [{ Name: "reader" }] });
    const writer = `${denied}?prefix=billing`;
    await expectNoQuorumForReader(cli, {
      writer,
      reader: writer.replace(`${SecretID}`, `${reader["SecretID"]}`),
    });
  });
});

await describeWithServer("zookeeper", "check on ZooKeeper", () => {
  test("names the znode to a client that may only use the team's", async ({
    cli,
    started,
    onTestFinished,
  }) => {
    const { port, url } = await started("zookeeper");
    const admin = zookeeper.createClient(`127.0.0.1:${port}`);
    admin.connect();
    onTestFinished(() => admin.close());
    const readOnly = [new zookeeper.ACL(zookeeper.Permission.READ, new zookeeper.Id("world", "anyone"))];
    await new Promise((resolve) => admin.create("/billing", resolve));
    await new Promise((resolve) => admin.setACL("/", readOnly, resolve));

    await expectAdvice(cli, { denied: url, advised: `${url}/billing` }, 'the znode "/quorum-lock"');

    const reader = `${url}/billing?prefix=other`;
    await lock(cli, reader);
    await new Promise((resolve) => admin.setACL("/billing/other/keys", readOnly, resolve));
    await expectNoQuorumForReader(cli, { writer: `${url}/billing`, reader });
  });
});
