/** Consul, which needs no client. */
import { consul } from "../../../../src/backends/consul.js";
import { PASSWORDS, type Store } from "../every/store.js";
import { access, NAME_TRIALS, other, same, TLS_TRIALS, type OptionTable } from "../every/option-table.js";

const MASTER = "11111111-2222-3333-4444-555555555555";

const store: Store = {
  server: "consul",
  // Requests without a token have all permissions.
  args: ["-hcl", `acl { enabled = true tokens { master = "${MASTER}" default = "${MASTER}" } }`],
  hasConnectTimeout: false,
  sharesRequests: true,
  lists: ["conformance", "faults", "recipes", "example", "deployment"],
  connect: ({ host, port, place }) => consul(`http://${host}:${port}`, { prefix: place }),
  fromUrl: (url) => consul(url.replace("consul:", "http:")),
  wipe: ({ port }, place) => fetch(`http://127.0.0.1:${port}/v1/kv/${place}/?recurse`, { method: "DELETE" }),
  async login({ port }) {
    const [password = ""] = PASSWORDS;
    const ask = async (method: string, path: string, fields?: object): Promise<string> => {
      const headers = { "X-Consul-Token": MASTER };
      const init = { method, headers, ...(fields && { body: JSON.stringify(fields) }) };
      return (await fetch(`http://127.0.0.1:${port}/v1/acl/${path}`, init)).text();
    };
    let id = "";
    const accept = async (token: string): Promise<void> => {
      if (id !== "") await ask("DELETE", `token/${id}`);
      id = (JSON.parse(await ask("PUT", "token", { SecretID: token })) as { AccessorID: string }).AccessorID;
    };
    await accept(password);
    const options = { token: password };
    return {
      backends: [consul(`http://127.0.0.1:${port}`, options)],
      url: `consul://127.0.0.1:${port}`,
      accept,
      use: (token) => Object.assign(options, { token }),
    };
  },
  example: {
    packages: [],
    addresses: /http:\/\/consul\.internal:8500/g,
    servers: 1,
    addressOf: ({ port }) => `http://127.0.0.1:${port}`,
  },
};

export const stores: readonly Store[] = [
  store,
  { ...store, server: "consul-1.7", runs: "conformance by day", lists: ["conformance"] },
];

export const optionTable: OptionTable = {
  adapter: consul,
  trials: {
    ...NAME_TRIALS,
    ...TLS_TRIALS,
    prefix: [same("prefix=quorum-lock"), other("prefix=shop")],
    password: [same(`password=${MASTER}`)],
    passwordFile: [access("passwordFile=DIR/password")],
    token: [same(({ port }) => consul(`http://127.0.0.1:${port}/`, { token: MASTER }))],
    tls: [same(({ port }) => consul(`http://127.0.0.1:${port}`, { tls: {} }))],
  },
};
