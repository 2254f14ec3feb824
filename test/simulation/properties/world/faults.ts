/** Makes the faults of a scenario happen. */
import type { Loss } from "../../network.js";
import type { Server } from "../../server.js";
import type { StruckFault } from "../history.js";
import { HOST_FAULTS, type Fault, type Moment, type Step } from "../scenario.js";
import type { Host, Request, World } from "./world.js";

/** Loses some of a host's requests, or their replies. */
interface Leak extends StruckFault {
  readonly host: Host;
  readonly loss: Loss;
}

/** Strikes when its host has sent `left` more requests. */
interface Fuse {
  readonly host: Host;
  left: number;
  readonly fault: Fault;
  readonly delayMs: number;
}

export class Faults {
  readonly #world: World;
  readonly #onEnd: (atMs: number) => void;
  readonly #leaks = new Set<Leak>();
  readonly #fuses = new Set<Fuse>();
  /** A fault strikes once, even if its moment comes again in a retry or a later run. */
  readonly #used = new Set<Fault>();
  #isOver = false;

  constructor(world: World, onEnd: (atMs: number) => void) {
    this.#world = world;
    this.#onEnd = onEnd;
    world.onRequest = (request) => this.#onRequest(request);
  }

  /** A call has reached one of its moments. */
  reach(moment: Moment, { faults = [] }: Step, host: Host): void {
    for (const fault of faults) {
      if (fault.at !== moment || this.#used.has(fault)) continue;
      this.#used.add(fault);

      const { request = 0, delayMs = 0 } = fault;
      if (request === 0) this.#strikeAfter(delayMs, fault, host);
      else this.#fuses.add({ host, left: request, fault, delayMs });
    }
  }

  /** No further fault strikes. Returns the time when the last one ends. */
  stop(): number {
    this.#isOver = true;
    const { history, nowMs } = this.#world;
    return Math.max(nowMs, ...history.faults.map(({ untilMs }) => untilMs));
  }

  /** From now on, the host reaches only these servers. */
  confine(host: Host, reachable: readonly number[]): void {
    const servers = this.#world.servers.map(({ index }) => index).filter((i) => !reachable.includes(i));
    this.#leaks.add({ fault: "lost requests", host, loss: "request", servers, fromMs: 0, untilMs: Infinity });
  }

  #onRequest({ host, server, operation, args }: Request): Loss | undefined {
    const { history, nowMs } = this.#world;
    const { atRequest } = history.scenario;
    const key = keyOf(args);
    const aimed = (fault: Fault): Fault =>
      fault.isAimed === true ? { ...fault, key, servers: [server] } : fault;

    if (!this.#isOver && ++history.requests === atRequest?.number) this.strike(aimed(atRequest.fault), host);
    for (const fuse of this.#fuses) {
      if (fuse.host !== host || --fuse.left > 0) continue;
      this.#fuses.delete(fuse);
      this.#strikeAfter(fuse.delayMs, aimed(fuse.fault), host);
    }

    for (const leak of this.#leaks) {
      if (leak.host !== host || !leak.servers.includes(server)) continue;
      if (leak.key !== undefined && leak.key !== key) continue;
      const isOnce = leak.untilMs === leak.fromMs;
      if (isOnce || nowMs > leak.untilMs) this.#leaks.delete(leak);
      if (isOnce && !this.#isOver) {
        this.#record({ ...leak, servers: [server], fromMs: nowMs, untilMs: nowMs });
        this.#world.log(host.name, `FAULT: the ${leak.loss} of ${operation} is lost on b${server + 1}`);
      }
      if (isOnce ? !this.#isOver : nowMs <= leak.untilMs) return leak.loss;
    }
    return undefined;
  }

  #strikeAfter(delayMs: number, fault: Fault, host: Host): void {
    const { kernel } = this.#world;
    if (delayMs === 0) this.strike(fault, host);
    else kernel.plan(kernel.nowMs + delayMs, () => this.strike(fault, host));
  }

  strike(planned: Fault, host: Host): void {
    const world = this.#world;
    if (this.#isOver || host.process.hasCrashed()) return;

    const { fault, key, forMs = 0 } = planned;
    const isOnHost = HOST_FAULTS.some((each) => each === fault);
    const servers = isOnHost
      ? []
      : world.servers.filter(({ index }) => planned.servers?.includes(index) ?? true);
    // Pauses add up.
    const fromMs = isOnHost ? host.process.runsAgainAtMs() : world.nowMs;
    const struck = {
      fault,
      key,
      servers: servers.map(({ index }) => index),
      fromMs: world.nowMs,
      untilMs: fault === "kill" || fault === "clock jump" ? fromMs : fromMs + forMs,
    };
    if (fault === "lost requests" || fault === "lost replies") {
      this.#leaks.add({ ...struck, host, loss: fault === "lost requests" ? "request" : "reply" });
      // A single loss is recorded when it happens.
      if (forMs === 0) return;
    }
    this.#record(struck);
    const where = servers.length === 0 ? "" : ` on ${servers.map(({ name }) => name).join(", ")}`;
    const duration = forMs === 0 || fault === "kill" ? "" : `, ${forMs} ms`;
    world.log(host.name, `FAULT: ${fault}${key === undefined ? "" : ` for ${key}`}${where}${duration}`);

    const paths = host.paths.filter((_, index) => struck.servers.includes(index));
    switch (fault) {
      case "crash":
        return servers.forEach((server) => server.restart("kept", forMs));
      case "data loss":
        return servers.forEach((server) =>
          server.restart(keepsMembership(world, server) ? "kept" : "lost", forMs),
        );
      case "freeze":
        return servers.forEach((server) => server.freeze(forMs));
      case "lost requests":
      case "lost replies":
        return;
      case "partition":
        return paths.forEach((path) => path.cut("both", forMs));
      case "late requests":
        return paths.forEach((path) => path.cut("requests", forMs));
      case "late replies":
        return paths.forEach((path) => path.cut("replies", forMs));
      case "silence":
        return paths.forEach((path) => path.halfOpen(forMs));
      case "pause":
        return host.process.stall(forMs);
      case "suspend":
        return host.process.suspend(forMs);
      case "clock jump":
        return host.process.jumpWall(forMs);
      case "kill":
        host.endsAtMs = world.nowMs;
        return host.process.crash();
      case "drain":
        return void exit(world, host, forMs);
    }
  }

  #record(fault: StruckFault): void {
    this.#world.history.faults.push(fault);
    this.#onEnd(fault.untilMs);
  }
}

/**
 * A membership with a durable server looks new once all of its servers have lost their record of it
 * (assumption A5), and so does a wrong membership once its servers have lost theirs. Every wrong membership
 * has the first server.
 */
function keepsMembership({ servers, history }: World, server: Server): boolean {
  if (history.scenario.steps.some(({ wrongMembership }) => wrongMembership !== undefined))
    return server.index === 0;
  return server === servers.find(({ capabilities }) => capabilities.durable);
}

/** Closes the locker, and ends the process. */
export async function exit(world: World, host: Host, drainMs: number): Promise<void> {
  host.endsAtMs = Math.min(host.endsAtMs, host.process.runsAgainAtMs() + drainMs);
  await world.sleep(host, 0);
  await host.locker.close({ drainMs });
  host.process.crash();
}

/** Undefined for a request that concerns no key. A new metadata record counts as its own key. */
function keyOf([first]: readonly unknown[]): string | undefined {
  if (typeof first === "string") return first;
  return typeof first === "object" && first !== null && "key" in first ? String(first.key) : undefined;
}
