/** Shared by the tests of this folder: servers, backends on them, and requests that are delayed. */
import { consul, type ConsulBackendOptions } from "../../../../src/backends/consul.js";
import type { Backend } from "../../../../src/core/store/backend.js";
import { placeOn, starting, test as plainTest } from "../../../support/kit.js";
import type { RunningServer } from "../../../support/servers/running-server.js";
import { startConsul } from "../../../support/servers/start-consul.js";

export interface ConsulKit {
  /** `hcl` is added to its configuration. */
  readonly consulServer: (options?: {
    readonly port?: number;
    readonly hcl?: string;
  }) => Promise<RunningServer>;
  /** One server for all tests of a file, which neither empty nor stop it, and a prefix of the test's own. */
  readonly place: Place;
}

/** A server and a prefix on it. */
interface Place {
  readonly port: number;
  readonly prefix: string;
}

export const test = plainTest.extend<ConsulKit>({
  consulServer: starting(({ port, hcl }: { readonly port?: number; readonly hcl?: string } = {}) =>
    startConsul({ ...(port === undefined ? {} : { port }), args: hcl === undefined ? [] : ["-hcl", hcl] }),
  ),
  place: placeOn(startConsul, (port, n) => ({ port, prefix: `place${n}` })),
});

function addressOf({ port }: { readonly port: number }): string {
  return `http://127.0.0.1:${port}`;
}

export function backendOn(
  server: { readonly port: number; readonly prefix?: string },
  options: ConsulBackendOptions = {},
): Backend {
  const { prefix } = server;
  return consul(addressOf(server), { ...(prefix === undefined ? {} : { prefix }), ...options });
}

/** Calls Consul's HTTP API directly, as another application would. */
export async function ask(
  server: { readonly port: number },
  method: "GET" | "PUT" | "DELETE",
  path: string,
  more: { readonly body?: string; readonly token?: string } = {},
): Promise<{ readonly status: number; readonly text: string }> {
  const { body, token } = more;
  const response = await fetch(`${addressOf(server)}${path}`, {
    method,
    ...(body === undefined ? {} : { body }),
    headers: token === undefined ? {} : { "X-Consul-Token": token },
  });
  return { status: response.status, text: await response.text() };
}

/** The names of all keys that begin with it. */
export async function keysOn(server: { readonly port: number }, begin: string): Promise<readonly string[]> {
  const { status, text } = await ask(server, "GET", `/v1/kv/${begin}?keys&consistent`);
  return status === 404 ? [] : (JSON.parse(text) as string[]);
}
