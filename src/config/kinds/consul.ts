/** Consul, through its HTTP interface. */
import { given, hostText, TLS_FIELDS, type Kind } from "../kind.js";
import { withGetter } from "../password-file.js";

export const consulKind: Kind = {
  kind: "consul",
  schemes: { consul: { tls: false }, consuls: { tls: true } },
  forms: "consul://[:ACL-TOKEN@]HOST[:PORT] or consuls://… (TLS)",
  fields: ["name", "prefix", "password", "passwordFile", ...TLS_FIELDS],
  namespaceDefaults: { prefix: "quorum-lock" },
  hosts: "one",
  port: 8500,
  pathIs: "nothing",
  packages: [],
  async open({ hosts: [server], fields, tls }) {
    const { consul } = await import("../../backends/consul.js");
    const address = `${tls === undefined ? "http" : "https"}://${hostText(server ?? { host: "localhost", port: 8500 })}`;
    const options = withGetter({ ...given(fields, "name", "prefix"), tls }, "token", () => fields.password);
    return { backend: consul(address, options), close: async () => undefined };
  },
};
