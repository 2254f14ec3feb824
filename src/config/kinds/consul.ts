/** Consul, through its HTTP interface. */
import { Agent, request } from "node:https";
import { text } from "node:stream/consumers";
import type { FetchLike } from "../../backends/consul.js";
import { given, hostText, TLS_FIELDS, type Kind } from "../kind.js";

export const consulKind: Kind = {
  kind: "consul",
  schemes: { consul: { tls: false }, consuls: { tls: true } },
  forms: "consul://[:ACL-TOKEN@]HOST[:PORT] or consuls://… (TLS)",
  fields: ["name", "prefix", "requestTimeout", "password", "passwordFile", ...TLS_FIELDS],
  hosts: "one",
  port: 8500,
  pathIs: "nothing",
  packages: [],
  async open({ hosts: [server], fields, tls }) {
    const { consul } = await import("../../backends/consul.js");
    const address = hostText(server ?? { host: "localhost", port: 8500 });
    const agent = tls === undefined ? undefined : new Agent({ ...tls, keepAlive: true });
    const backend = consul(`${tls === undefined ? "http" : "https"}://${address}`, {
      ...given(fields, "name", "prefix", "requestTimeoutMs"),
      ...(fields.password === undefined ? {} : { token: fields.password }),
      ...(agent === undefined ? {} : { fetch: fetchThrough(agent) }),
    });
    return { backend, close: async () => agent?.destroy() };
  },
};

/** The global `fetch` has no option for custom certificates. */
function fetchThrough(agent: Agent): FetchLike {
  return (url, { method, headers, body, signal }) =>
    new Promise((resolve, reject) => {
      const sent = request(url, { agent, method, headers, signal }, (answer) => {
        const { statusCode: status = 0, headers: theirs } = answer;
        const get = (name: string): string | null => theirs[name]?.toString() ?? null;
        resolve({ status, headers: { get }, text: () => text(answer) });
      });
      sent.on("error", reject);
      sent.end(body);
    });
}
