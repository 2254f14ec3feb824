/** Data lie below the chroot of a client, but the server keeps its id. */
import { expect } from "vitest";
import { zookeeper } from "../../../../src/backends/zookeeper.js";
import { grant, putInService } from "../../../support/kit.js";
import { describeWithServer } from "../../../support/servers/needs.js";
import { createClient, test } from "./kit.js";

await describeWithServer("zookeeper", "a chroot", () => {
  test("holds everything except the id of the server", async ({ zooServer, witness, session }) => {
    const server = await zooServer();
    const client = await witness(server);
    for (const path of ["/app", "/app/locks"]) {
      await new Promise<void>((resolve) => client.create(path, Buffer.alloc(0), undefined, () => resolve()));
    }
    const address = `127.0.0.1:${server.port}`;
    const inChroot = session(zookeeper(createClient(`${address}/app/locks`)));
    const beside = session(zookeeper(createClient(address)));
    for (const each of [inChroot, beside]) await putInService(each);
    await grant(inChroot, "k");
    await grant(beside, "k");
    const children = (path: string): Promise<readonly string[]> =>
      new Promise((resolve, reject) =>
        client.getChildren(path, (error, names) => (error ? reject(error as Error) : resolve(names))),
      );
    expect(await children("/app/locks")).toEqual(["quorum-lock"]);
    expect([...(await children("/app/locks/quorum-lock"))].sort()).toEqual(["clock", "keys", "meta"]);
    const [one, other] = [await inChroot.status(), await beside.status()];
    expect(one.identity.serverId).toBe(other.identity.serverId);
    expect(one.identity.incarnation).not.toBe(other.identity.incarnation);
  });
});
