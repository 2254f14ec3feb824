/** Creates the backend for `consul()`, and for a configuration, which can also have TLS settings. */
import type { ConnectionOptions } from "node:tls";
import { InvalidOptionError } from "../../core/errors/errors.js";
import type { Backend } from "../../core/store/backend.js";
import { DURABLE_BY_WALL_CLOCK } from "../shared/capabilities.js";
import { readOptions } from "../shared/read-options.js";
import { HttpAgent } from "./agent.js";
import type { ConsulBackendOptions } from "./options.js";
import { accessAdvice, ConsulStore } from "./store.js";
import { addressOf, serverAt } from "../../core/store/address.js";

/** An election of two rounds with Consul's default timing (`raft_multiplier` 5).  */
const ELECTION_MS = 25_000;

export function createConsulBackend(
  address: string | URL,
  options: ConsulBackendOptions,
  tls: ConnectionOptions,
): Backend {
  const url = parsed(address);
  const { name, prefix, token, fetch } = readOptions("consul", options, {
    name: url.host,
    token: undefined,
    prefix: "quorum-lock",
    fetch: undefined,
  });

  // The error must not reveal the token.
  if (token !== undefined && (typeof token !== "string" || !/^[\x21-\x7e]+$/.test(token))) {
    throw new InvalidOptionError({ call: "consul", name: "token" }, "a token without spaces", "(not shown)");
  }
  if (fetch !== undefined && typeof fetch !== "function") {
    throw new InvalidOptionError({ call: "consul", name: "fetch" }, "a function like fetch", fetch);
  }

  const port = Number(url.port || (url.protocol === "https:" ? 443 : 80));
  // A reverse proxy may route each path to a different cluster.
  const path = url.pathname.replace(/(?<!\/)\/+$/, "");
  const server = serverAt({ host: url.hostname, port, servername: tls.servername });
  return {
    kind: "consul",
    name,
    address: addressOf({ server, namespace: [path, prefix] }),
    capabilities: {
      ...DURABLE_BY_WALL_CLOCK,
      // The clock has a resolution of one second, which is added once to the expiry and once when checking it.
      lateByMs: 2_001,
      failoverMs: ELECTION_MS,
      acquireRoundTrips: 2,
    },
    client: url,
    asData: () => ({ kind: "consul", client: url.href, options }),
    open() {
      const agent = new HttpAgent({ name, url, token, fetch, tls, prefix, access: accessAdvice(prefix) });
      return new ConsulStore(agent, { name, prefix });
    },
  };
}

function parsed(address: string | URL): URL {
  const rule = 'an http or https URL without credentials, query or fragment, such as "http://127.0.0.1:8500"';
  const url = URL.canParse(String(address)) ? new URL(address) : undefined;
  if (url === undefined) throw new InvalidOptionError("consul(address)", rule, address);
  const rest = url.username + url.password + url.search + url.hash;
  if (!["http:", "https:"].includes(url.protocol) || rest !== "") {
    // The URL may contain a password, so only a part of it is shown.
    throw new InvalidOptionError("consul(address)", rule, `${url.protocol}//${url.host}…`);
  }
  return url;
}
