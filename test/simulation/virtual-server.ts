/**
 * Runs the simulated server in the virtual time of `quorum-lock/testing`, for the restart, maintenance and
 * overload worlds. Each of them puts its own network in front of the server's backend.
 */
import { BackendError } from "../../src/core/errors/errors.js";
import { resolveOptions } from "../../src/core/options/locker.js";
import { addressOf } from "../../src/core/store/address.js";
import type { Backend, Deployment } from "../../src/core/store/backend.js";
import type { Store } from "../../src/core/store/store.js";
import type { VirtualTime } from "../../src/testing/index.js";
import type { Happening } from "./agenda.js";
import { createDice } from "./kernel.js";
import { remoteStore } from "./remote-store.js";
import { createServer, type Server, type ServerKernel } from "./server.js";

export interface VirtualServer extends Server {
  /** Its requests reach the server at once, and fail while the server is down. */
  readonly backend: Backend;
  /** The default settings for this server alone, for a world that reads or restores its data directly. */
  readonly deployment: Deployment;
}

/** A server whose clocks are exact. */
export function createVirtualServer(
  time: VirtualTime,
  { name, durable }: { readonly name: string; readonly durable: boolean },
): VirtualServer {
  let incarnations = 0;
  const server = createServer(kernelOf(time), {
    index: 0,
    name,
    clocks: { ratePpm: 0, wallOffsetMs: 0 },
    leap: { chance: 0, leapMs: 0 },
    nature: { grainMs: 0, durable },
    incarnation: () => `${name}-${++incarnations}`,
  });

  const backend: Backend = {
    kind: "memory",
    name,
    address: addressOf({ server: undefined, namespace: [] }),
    capabilities: server.capabilities,
    client: server,
    open: (deployment) => connect(server, deployment),
  };
  return { ...server, backend, deployment: resolveOptions({ backends: [backend] }).deployment };
}

function connect(server: Server, deployment: Deployment): Store<unknown> {
  const session = server.open(deployment);

  function send(operation: string, args: readonly unknown[]): Promise<unknown> {
    return new Promise((resolve, reject) => {
      if (!server.isUp())
        throw new BackendError("BACKEND_NOT_CONNECTED", { backend: server.name, detail: "it is down" });
      session.execute({ operation, args }, ({ value, error }) =>
        error === undefined ? resolve(value) : reject(error),
      );
    });
  }

  function watch(listener: (ticket: string, inMs: number) => void): () => void {
    let isWatching = true;
    session.watch((ticket, inMs) => isWatching && listener(ticket, inMs));
    return () => void (isWatching = false);
  }

  return remoteStore({ send, close: async () => undefined, wakeUps: { address: session.address, watch } });
}

function kernelOf(time: VirtualTime): ServerKernel {
  let planned = 0;
  return {
    get nowMs(): number {
      return time.trueMs();
    },
    plan(atMs, run): Happening {
      const happening: Happening = { atMs, order: planned++, run };
      void time.sleep(atMs - time.trueMs()).then(() => happening.run?.());
      return happening;
    },
    // A new clock starts at a random integer. Unlike `time.random()`, it doesn't shift the world's own draws.
    dice: () => createDice(time.backendClock().nowMs()),
  };
}
