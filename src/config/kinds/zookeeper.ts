/** ZooKeeper, through node-zookeeper-client. */
import type * as driver from "node-zookeeper-client";
import { given, hostText, LOGIN_FIELDS, rejectPartialLogin, type Kind } from "../kind.js";
import { loadPackage } from "../packages.js";
import { withGetter } from "../password-file.js";
import type { BackendFields } from "../schema.js";

const PACKAGE = "node-zookeeper-client";

const CHROOT = /^(\/(?!\.{1,2}(\/|$))[^/\s]+)+$/;

export const zookeeperKind: Kind = {
  kind: "zookeeper",
  schemes: { zookeeper: { tls: false } },
  forms: "zookeeper://[USER:PASSWORD@]HOST[:PORT][,HOST…][/CHROOT] (the members of one ensemble)",
  fields: ["name", "prefix", "chroot", ...LOGIN_FIELDS],
  namespaceDefaults: { prefix: "quorum-lock" },
  hosts: "many",
  port: 2181,
  pathIs: "chroot",
  packages: [PACKAGE],
  connectTimeouts: { sessiontimeout: "ms" },
  check({ fields }, invalidValue): void {
    const { chroot } = fields;
    if (chroot !== undefined && !CHROOT.test(chroot))
      throw invalidValue("chroot", "a path such as /app/locks");
    rejectPartialLogin(fields, invalidValue);
  },
  async open({ hosts, fields, connectTimeoutMs = 0 }) {
    const { zookeeper } = await import("../../backends/zookeeper.js");
    const { createClient, ACL, Id, Permission } = await loadPackage<typeof driver>(PACKAGE, "Id");
    // This client is only a template. The adapter opens its own connections.
    const { user, chroot = "" } = fields;
    const client = createClient(hosts.map(hostText).join(",") + chroot, { sessionTimeout: connectTimeoutMs });
    const backend = zookeeper(user === undefined ? client : withLogin(client, fields), {
      ...given(fields, "name", "prefix"),
      // With credentials, only this user gets access to the znodes.
      ...(user === undefined ? {} : { acl: [new ACL(Permission.ALL, new Id("auth", ""))] }),
    });
    return { backend, close: async () => client.close() };
  },
};

/** A view of `client` with the current password. `addAuthInfo` could only add to the earlier ones. */
function withLogin<Client extends object>(client: Client, fields: BackendFields): Client {
  const manager = Object.create(Reflect.get(client, "connectionManager") as object) as object;
  withGetter(manager, "credentials", () => [
    { scheme: "digest", auth: Buffer.from(`${fields.user}:${fields.password}`) },
  ]);
  return Object.create(client, { connectionManager: { value: manager } }) as Client;
}
