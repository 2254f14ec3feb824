/** Three replicas of the example service, with their database, a load balancer, readiness probes and alerts. */
import { randomUUID } from "node:crypto";
import { expect, onTestFinished } from "vitest";
import { startReplica, type Replica } from "../../docs/examples/replica.js";
import { initServers } from "../../tools/init-servers.js";
import { freePort } from "../../tools/servers/free-port.js";
import { waitUntil } from "../../tools/servers/wait-until.js";
import { startAlerts, type Alerts } from "./alerts.js";
import { CUSTOMERS, startLedger, type Ledger } from "./ledger.js";

type Backends = readonly { readonly url: string }[];

export const PAID = "201 paid";
/** How long a minute of the alert rules lasts. */
export const MINUTE_MS = 3_000;
const REPLICAS = 3;
const USUAL_PER_SECOND = 5;
const PROBE_INTERVAL_MS = 1_000;
/** The only setting that isn't the default. It shortens each quarantine. */
const MAX_VALIDITY_MS = 10_000;

export function variablesOf(backends: Backends): NodeJS.ProcessEnv {
  return {
    QUORUM_LOCK_BACKENDS: backends.map(({ url }) => url).join(),
    QUORUM_LOCK_MAX_VALIDITY: `${MAX_VALIDITY_MS}ms`,
  };
}

/** Resolves once a replica leads. */
export async function startService(backends: Backends, minuteMs: number = MINUTE_MS): Promise<Service> {
  const [ledger] = await Promise.all([
    startLedger(),
    initServers(backends, { maxValidityMs: MAX_VALIDITY_MS }),
  ]);
  const env = { ...variablesOf(backends), DATABASE_URL: ledger.url };
  const replicas = await Promise.all(
    Array.from({ length: REPLICAS }, async () => startReplica(await freePort(), env)),
  );
  const service = new Service(
    replicas,
    ledger,
    await startAlerts(
      replicas.map(({ port }) => port),
      minuteMs,
    ),
  );
  await service.until("a leader", () => service.elections() === 1);
  return service;
}

export class Service {
  readonly ledger: Ledger;
  readonly alerts: Alerts;
  /** Those that the load balancer uses. */
  readonly replicas: Replica[];
  /** The reason for each. */
  readonly failedProbes: string[] = [];
  readonly probesMs: number[] = [];
  readonly #stopped: Replica[] = [];
  readonly #paidIds: string[] = [];
  /** Transfers and probes that await a response. */
  readonly #pending = new Map<Promise<unknown>, Replica>();
  #sent = 0;

  constructor(replicas: Replica[], ledger: Ledger, alerts: Alerts) {
    this.replicas = replicas;
    this.ledger = ledger;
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

  /** Sends the next replica a transfer between the next two customers. */
  async transfer(): Promise<string> {
    const number = this.#sent++;
    const replica = this.replicas[number % this.replicas.length] as Replica;
    const payer = 1 + ((2 * number) % CUSTOMERS);
    const id = randomUUID();

    const response = await this.#track(
      replica,
      replica.transfer(id, { payer, payee: payer + 1, cents: 1 + number }),
    );
    if (response === PAID) this.#paidIds.push(id);
    return response;
  }

  /** Sends transfers at a fixed rate, however slow the service is, until `event` has ended. Resolves to the responses. */
  async trafficDuring(
    event: Promise<unknown>,
    perSecond: number = USUAL_PER_SECOND,
  ): Promise<readonly string[]> {
    const startMs = performance.now();
    const responses: Promise<string>[] = [];
    const timer = setInterval(() => {
      const due = ((performance.now() - startMs) / 1_000) * perSecond;
      while (responses.length < due) responses.push(this.transfer());
    }, 1_000 / perSecond);
    await event.finally(() => clearInterval(timer));
    return Promise.all(responses);
  }

  async expectAllPaidDuring(event: Promise<unknown>): Promise<void> {
    expect([...new Set(await this.trafficDuring(event))], this.#logTails()).toEqual([PAID]);
  }

  /** Replaces one replica at a time, in the worst order: whichever old one leads goes next. */
  async deploy(backends: Backends): Promise<void> {
    const env = { ...variablesOf(backends), DATABASE_URL: this.ledger.url };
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

  /** Every phase ends with this. `fired` lists the alerts that the phase must have fired, and no other may have. */
  async expectRecovery(fired: readonly string[] = []): Promise<void> {
    await this.ledger.schedule(1);
    const leaderWorks = this.until("the scheduled transfers", async () => (await this.ledger.due()) === 0);
    await this.expectAllPaidDuring(Promise.all([leaderWorks, this.untilAlertsClear()]));
    await Promise.all(this.#pending.keys());

    expect(await this.alerts.fired(), this.#logTails()).toEqual(fired);
    await this.ledger.expectBalanced(this.#paidIds);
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
