/** ZooKeeper, through node-zookeeper-client. */
import type * as driver from "node-zookeeper-client";
import { given, hostText, LOGIN_FIELDS, rejectPartialLogin, type Kind } from "../kind.js";
import { loadPackage } from "../packages.js";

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
    const { withLogin } = await import("../../backends/zookeeper/internals.js");
    const { createClient, ACL, Id, Permission } = await loadPackage<typeof driver>(PACKAGE, "Id");
    // This client is only a template. The adapter opens its own connections.
    const { user, chroot = "" } = fields;
    const client = createClient(hosts.map(hostText).join(",") + chroot, { sessionTimeout: connectTimeoutMs });
    const login = (): string => `${fields.user}:${fields.password}`;
    const backend = zookeeper(user === undefined ? client : withLogin(client, login), {
      ...given(fields, "name", "prefix"),
      // With credentials, only this user gets access to the znodes.
      ...(user === undefined ? {} : { acl: [new ACL(Permission.ALL, new Id("auth", ""))] }),
    });
    return { backend, close: async () => client.close() };
  },
};
