/** memcached, through memjs. */
import type * as memjs from "memjs";
import { given, LOGIN_FIELDS, rejectPartialLogin, type Kind } from "../kind.js";
import { loadPackage } from "../packages.js";

export const memcachedKind: Kind = {
  kind: "memcached",
  schemes: { memcached: { tls: false } },
  forms: "memcached://[USER:PASSWORD@]HOST[:PORT]",
  fields: ["name", "prefix", ...LOGIN_FIELDS],
  namespaceDefaults: { prefix: "ql" },
  hosts: "one",
  port: 11_211,
  pathIs: "nothing",
  packages: ["memjs"],
  connectTimeouts: { conntimeout: "s" },
  check: ({ fields }, invalidValue) => rejectPartialLogin(fields, invalidValue),
  async open({ hosts: [server], fields, connectTimeoutMs = 0 }) {
    const { memcached } = await import("../../backends/memcached.js");
    const { setLogin } = await import("../../backends/memcached/internals.js");
    const { Client, Server } = await loadPackage<typeof memjs>("memjs", "Server");
    const { host, port } = server ?? { host: "localhost", port: 11_211 };
    // This client is only a template. The adapter opens its own connections.
    const one = new Server(host, port, fields.user, fields.password, {
      conntimeout: connectTimeoutMs / 1_000,
    });
    setLogin(one, fields.user, () => fields.password);
    const client = new Client([one], { retries: 0 });
    const backend = memcached(client, given(fields, "name", "prefix"));
    return { backend, close: async () => client.close() };
  },
};
