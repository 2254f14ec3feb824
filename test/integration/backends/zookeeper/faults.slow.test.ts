/**
 * Faults between a locker and a real ZooKeeper. Each gives a coded error in time that names backend and
 * cause.
 */
import { openSession } from "../../../../src/core/session/session.js";
import { createServer, type AddressInfo, type Server } from "node:net";
import { expect } from "vitest";
import { zookeeper } from "../../../../src/backends/zookeeper.js";
import type { BackendError } from "../../../../src/core/errors/errors.js";
import {
  acquire,
  DEPLOYMENT,
  eventualFault,
  expectFault,
  grant,
  putInService,
  timed,
} from "../../../support/kit.js";
import { freePort } from "../../../support/servers/free-port.js";
import { describeWithServer } from "../../../support/servers/needs.js";
import { ACL, backendOn, connected, createClient, recordsOf, test, textOf } from "./kit.js";

await describeWithServer("zookeeper", "a ZooKeeper that cannot be reached", () => {
  test("the other server is used while one of two is down", async ({ place, session }) => {
    const dead = await freePort();
    for (let i = 0; i < 6; i++) {
      const opened = session(zookeeper(createClient(`127.0.0.1:${dead},127.0.0.1:${place.port}`)));
      await opened.status();
      await opened.close();
    }
  });

  test("backends that share a client have their own names in errors", async ({ session }) => {
    const client = createClient(`127.0.0.1:${await freePort()}`);
    const sessions = ["one", "two"].map((name) => session(zookeeper(client, { name })));
    const failed = await Promise.all(sessions.map((each) => timed(each.status())));
    expect(failed.map(({ error }) => (error as BackendError).backend)).toEqual(["one", "two"]);
  });
});

await describeWithServer("zookeeper", "what ZooKeeper refuses", () => {
  test("the client's credentials are used, and others cannot read the locks", async ({
    zooServer,
    session,
  }) => {
    const server = await zooServer();
    const address = `127.0.0.1:${server.port}`;
    const withCredentials = createClient(address);
    withCredentials.addAuthInfo("digest", Buffer.from("locks:secret"));
    const opened = session(zookeeper(withCredentials, { acl: ACL.CREATOR_ALL_ACL }));
    await putInService(opened);
    await grant(opened, "k");
    const { server: product, findings, wallMs } = await opened.checkHealth();
    expect(product).toBe("ZooKeeper 3.8.0");
    expect(findings).toEqual([{ level: "good", topic: "role", text: "standalone" }]);
    expect(Math.abs((wallMs ?? 0) - Date.now())).toBeLessThan(5_000);
    const anonymous = session(backendOn(server));
    const fault = await expectFault(
      acquire(anonymous, "k"),
      "BACKEND_NO_PERMISSION",
      /denied by its ACL.*NO_AUTH/,
    );
    expect(fault.effect).toBe("none");
    const open = session(backendOn(server, { prefix: "open" }));
    await putInService(open);
    const status = await open.status();
    expect(status.identity.serverId, "the name of the server is not open to it").toBe(
      status.identity.incarnation,
    );
  });

  test("credentials that the server rejects are reported", async ({ place, session }) => {
    const client = createClient(`127.0.0.1:${place.port}`);
    client.addAuthInfo("no-such-scheme", Buffer.from("secret"));
    const opened = session(zookeeper(client));
    await eventualFault(
      () => opened.status(),
      "BACKEND_AUTH",
      /invalid credentials \(check the username and password\)$/,
    );
  });

  test("a missing chroot is refused", async ({ place, session, witness }) => {
    const client = await witness(place);
    const address = `127.0.0.1:${place.port}/${place.prefix}`;
    await expectFault(session(zookeeper(createClient(address))).status(), "BACKEND_REFUSED", /NO_NODE/);
    await new Promise<void>((resolve) =>
      client.create(`/${place.prefix}`, Buffer.alloc(0), undefined, () => resolve()),
    );
    const opened = session(zookeeper(createClient(address)));
    await putInService(opened);
    await grant(opened, "k");
    expect(await recordsOf(client, `${place.prefix}/quorum-lock`)).toHaveLength(1);
    expect(await textOf(client, `/${place.prefix}/quorum-lock/meta`)).toMatch(/^ql1 d\./);
  });

  test("an unknown error number ends the connection, not the process", async ({ session, after }) => {
    const { port } = await listening(strange(), after);
    const opened = session(backendOn({ port }));
    await expectFault(acquire(opened, "k"), "BACKEND_DISCONNECTED", /Unknown code: -127/);
  });
});

await describeWithServer("zookeeper", "the caller's client", () => {
  test("is neither used nor closed, and works beside the backend", async ({ place, after }) => {
    const client = await connected(`127.0.0.1:${place.port}`);
    after(() => client.close());
    const listeners = client.listenerCount("state");
    const sessionId = (Reflect.get(client, "getSessionId") as () => Buffer).call(client).toString("hex");
    const backend = zookeeper(client, { prefix: place.prefix });
    const one = openSession(backend, { ...DEPLOYMENT });
    const two = openSession(backend, { ...DEPLOYMENT });
    await putInService(one);
    const reads = Array.from({ length: 20 }, () => textOf(client, "/zookeeper"));
    const grants = await Promise.all(
      Array.from({ length: 20 }, (_, i) => acquire(i % 2 === 0 ? one : two, `k${i}`)),
    );
    await Promise.all(reads);
    expect(new Set(grants.map(({ kind }) => kind))).toEqual(new Set(["granted"]));
    await one.close();
    await grant(two, "still");
    await two.close();
    expect(client.listenerCount("state")).toBe(listeners);
    expect(await textOf(client, "/zookeeper")).toBe("");
    expect((Reflect.get(client, "getSessionId") as () => Buffer).call(client).toString("hex")).toBe(
      sessionId,
    );
  });
});

/** Agrees to every session, and answers every request with an error number of a newer ZooKeeper. */
function strange(): Server {
  return createServer((socket) => {
    let greeted = false;
    let left = Buffer.alloc(0);
    socket.on("error", () => undefined);
    socket.on("data", (bytes) => {
      left = Buffer.concat([left, bytes]);
      while (left.length >= 4 && left.length >= 4 + left.readInt32BE()) {
        const size = left.readInt32BE();
        const reply = greeted ? Buffer.alloc(16) : Buffer.alloc(36);
        if (greeted) {
          left.copy(reply, 0, 4, 8);
          reply.writeInt32BE(-127, 12);
        } else {
          reply.writeInt32BE(10_000, 4);
          reply.writeInt32BE(16, 16);
        }
        greeted = true;
        left = left.subarray(4 + size);
        const head = Buffer.alloc(4);
        head.writeInt32BE(reply.length);
        socket.write(Buffer.concat([head, reply]));
      }
    });
  });
}

async function listening(
  server: Server,
  after: (close: () => unknown) => void,
): Promise<{ readonly port: number }> {
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  after(() => server.close());
  return { port: (server.address() as AddressInfo).port };
}
