/** etcd, through etcd3. */
import type * as etcd3 from "etcd3";
import { given, hostText, LOGIN_FIELDS, rejectPartialLogin, TLS_FIELDS, type Kind } from "../kind.js";
import { loadPackage } from "../packages.js";
import { withGetter } from "../password-file.js";
import type { TlsSettings } from "../schema.js";

export const etcdKind: Kind = {
  kind: "etcd",
  schemes: { etcd: { tls: false }, etcds: { tls: true } },
  forms: "etcd://[USER:PASSWORD@]HOST[:PORT][,HOST…] (the members of one cluster) or etcds://… (TLS)",
  fields: ["name", "prefix", ...LOGIN_FIELDS, ...TLS_FIELDS],
  namespaceDefaults: { prefix: "ql" },
  hosts: "many",
  port: 2379,
  pathIs: "nothing",
  packages: ["etcd3"],
  connectTimeouts: { dialtimeout: "ms" },
  check({ fields, tls }, invalidValue): void {
    rejectPartialLogin(fields, invalidValue);
    // etcd3 cannot turn verification off.
    if (tls?.rejectUnauthorized === false)
      throw invalidValue("tls.rejectUnauthorized", "omitted, because etcd3 always verifies certificates");
    if ((tls?.cert === undefined) !== (tls?.key === undefined)) {
      const alone = tls?.cert === undefined ? "tls.key" : "tls.cert";
      throw invalidValue(alone, "set as part of a pair (tls.cert and tls.key)");
    }
  },
  async open({ hosts, fields, tls, connectTimeoutMs }) {
    const { etcd } = await import("../../backends/etcd.js");
    const { Etcd3 } = await loadPackage<typeof etcd3>("etcd3", "Etcd3");
    const { user: username } = fields;
    const auth = username && withGetter({ username, password: "" }, "password", () => fields.password);
    const servername =
      tls?.servername === undefined ? {} : { "grpc.ssl_target_name_override": tls.servername };
    const scheme = tls === undefined ? "http" : "https";
    const client = new Etcd3({
      hosts: hosts.map((each) => `${scheme}://${hostText(each)}`),
      ...(auth ? { auth } : {}),
      ...(tls?.ca === undefined && tls?.cert === undefined ? {} : { credentials: credentialsOf(tls) }),
      ...(connectTimeoutMs === undefined ? {} : { dialTimeout: connectTimeoutMs }),
      grpcOptions: servername,
    });
    const backend = etcd(client, given(fields, "name", "prefix"));
    return { backend, close: async () => client.close() };
  },
};

/** With a null root certificate, gRPC uses Node's CAs. The types of etcd3 don't allow null. */
function credentialsOf(tls: TlsSettings) {
  // These are getters, because each connection needs the files as they are then.
  return {
    get rootCertificate() {
      return (bytesOf(tls.ca) ?? null) as Buffer;
    },
    get certChain() {
      return bytesOf(tls.cert) as Buffer;
    },
    get privateKey() {
      return bytesOf(tls.key) as Buffer;
    },
  };
}

function bytesOf(pem: string | undefined): Buffer | undefined {
  return pem === undefined ? undefined : Buffer.from(pem);
}
