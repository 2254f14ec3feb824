/**
 * Three replicas of the example service, with their database, a load balancer, readiness probes and alerts.
 */
import { expect, onTestFinished } from "vitest";
import { idsFrom, startCustomers, type Customers } from "../../package/examples/customers.js";
import { startReplica, SYNCED, type Replica } from "../../package/examples/replica.js";
import { initServers } from "../../support/init-servers.js";
import { freePort } from "../../support/servers/free-port.js";
import { waitUntil } from "../../support/servers/wait-until.js";
import { startAlerts, type Alerts } from "./alerts.js";

type Backends = readonly { readonly url: string }[];

/** How long a minute of the alert rules lasts. */
export const MINUTE_MS = 3_000;
const REPLICAS = 3;
/** This many customers get webhooks. As many more are left to the sweep. */
const CUSTOMERS = 10_000;
const USUAL_PER_SECOND = 5;
const PROBE_INTERVAL_MS = 1_000;
/** The only setting that isn't the default. It shortens each quarantine. */
const MAX_VALIDITY_MS = 10_000;

function variablesOf(backends: Backends): NodeJS.ProcessEnv {
  return {
    QUORUM_LOCK_BACKENDS: backends.map(({ url }) => url).join(),
    QUORUM_LOCK_MAX_VALIDITY: `${MAX_VALIDITY_MS}ms`,
  };
}

/** Resolves once a replica leads. */
export async function startService(backends: Backends, minuteMs: number = MINUTE_MS): Promise<Service> {
  const [customers] = await Promise.all([
    startCustomers(2 * CUSTOMERS),
    initServers(backends, { maxValidityMs: MAX_VALIDITY_MS }),
  ]);
  const env = { ...variablesOf(backends), ...customers.env };
  const replicas = await Promise.all(
    Array.from({ length: REPLICAS }, async () => startReplica(await freePort(), env)),
  );
  const service = new Service(
    replicas,
    customers,
    await startAlerts(
      replicas.map(({ port }) => port),
      minuteMs,
    ),
  );
  await service.until("a leader", () => service.elections() === 1);
  return service;
}

export class Service {
  readonly alerts: Alerts;
  /** Those that the load balancer uses. */
  readonly replicas: Replica[];
  /** The reason for each. */
  readonly failedProbes: string[] = [];
  readonly probesMs: number[] = [];
  readonly #stopped: Replica[] = [];
  readonly #customers: Customers;
  readonly #syncedIds: number[] = [];
  readonly #sweptIds: number[] = [];
  /** Webhooks and probes that await a response. */
  readonly #pending = new Map<Promise<unknown>, Replica>();
  #sent = 0;

  constructor(replicas: Replica[], customers: Customers, alerts: Alerts) {
    this.replicas = replicas;
    this.#customers = customers;
    this.alerts = alerts;
  }

  /** Probes every replica until the end of the test. */
  startProbes(): void {
    const probe = async (replica: Replica): Promise<void> => {
      const startMs = performance.now();
      const isReady = await this.#track(replica, replica.isReady());
      this.probesMs.push(performance.now() - startMs);
      if (isReady) return;
      this.failedProbes.push(
        replica.log.findLast((line) => line.startsWith("not ready")) ?? "nothing logged",
      );
    };
    const timer = setInterval(() => void Promise.all(this.replicas.map(probe)), PROBE_INTERVAL_MS);
    onTestFinished(() => clearInterval(timer));
  }

  /** Changes the next customer's plan, and tells the next replica. */
  async webhook(): Promise<string> {
    const number = this.#sent++;
    const replica = this.replicas[number % this.replicas.length] as Replica;
    const id = 1 + number;

    this.#customers.changePlan(id);
    const response = await this.#track(replica, replica.notify(id));
    if (response === SYNCED) this.#syncedIds.push(id);
    return response;
  }

  /** Changes the plans of this many further customers, which only the sweep can notice. */
  async loseWebhooks(count: number): Promise<void> {
    const ids = idsFrom(CUSTOMERS + this.#sweptIds.length + 1, count);
    this.#sweptIds.push(...ids);
    await this.#customers.loseWebhooks(ids);
  }

  /** How many of those customers still have their old plan. */
  async unswept(): Promise<number> {
    return (await this.#customers.audit(this.#sweptIds)).length;
  }

  /**
   * Sends webhooks at a fixed rate, however slow the service is, until `event` has ended. Resolves to the
   * responses.
   */
  async trafficDuring(
    event: Promise<unknown>,
    perSecond: number = USUAL_PER_SECOND,
  ): Promise<readonly string[]> {
    const startMs = performance.now();
    const responses: Promise<string>[] = [];
    const timer = setInterval(() => {
      const due = ((performance.now() - startMs) / 1_000) * perSecond;
      while (responses.length < due) responses.push(this.webhook());
    }, 1_000 / perSecond);
    await event.finally(() => clearInterval(timer));
    return Promise.all(responses);
  }

  async expectAllSyncedDuring(event: Promise<unknown>): Promise<void> {
    expect([...new Set(await this.trafficDuring(event))], this.#logTails()).toEqual([SYNCED]);
  }

  /** Replaces one replica at a time, in the worst order: whichever old one leads goes next. */
  async deploy(backends: Backends): Promise<void> {
    const env = { ...variablesOf(backends), ...this.#customers.env };
    for (let left = REPLICAS; left > 0; left--) {
      const leader = this.replicas.slice(0, left).findIndex(({ log }) => log.includes("leading"));
      const [old] = this.replicas.splice(Math.max(leader, 0), 1) as [Replica];
      this.#stopped.push(old);

      // In Kubernetes, the preStop hook gives these requests time to arrive.
      await this.until("a replica's last response", () => ![...this.#pending.values()].includes(old));
      expect(await old.stop(), "the exit code").toBe(0);
      expect(old.log.join("\n")).not.toContain("stays locked");
      this.replicas.push(await startReplica(old.port, env));
    }
  }

  elections(): number {
    return [...this.#stopped, ...this.replicas].flatMap(({ log }) => log).filter((line) => line === "leading")
      .length;
  }

  until(what: string, isMet: () => boolean | Promise<boolean>): Promise<void> {
    return waitUntil({ what, timeoutMs: 60_000, intervalMs: 250, detail: () => this.#logTails() }, async () =>
      isMet(),
    );
  }

  async untilAlertsClear(): Promise<void> {
    await this.alerts.catchUp();
    await expect
      .poll(() => this.alerts.active(), { timeout: 60_000, interval: 250, message: "alerts" })
      .toEqual([]);
  }

  /**
   * Every phase ends with this. `fired` lists the alerts that the phase must have fired, and no other may
   * have.
   */
  async expectRecovery(fired: readonly string[] = []): Promise<void> {
    await this.loseWebhooks(1);
    const leaderWorks = this.until("the sweep", async () => (await this.unswept()) === 0);
    await this.expectAllSyncedDuring(Promise.all([leaderWorks, this.untilAlertsClear()]));
    await Promise.all(this.#pending.keys());

    expect(await this.alerts.fired(), this.#logTails()).toEqual(fired);
    expect(await this.#customers.audit(this.#syncedIds), "customers with an old plan").toEqual([]);
  }

  #track<T>(replica: Replica, response: Promise<T>): Promise<T> {
    this.#pending.set(response, replica);
    return response.finally(() => this.#pending.delete(response));
  }

  #logTails(): string {
    return this.replicas
      .flatMap(({ port, log }) => log.slice(-5).map((line) => `${port}: ${line}\n`))
      .join("");
  }
}
