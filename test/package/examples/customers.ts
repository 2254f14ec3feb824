/** What the example service keeps in step: a billing provider, and a table in PostgreSQL. */
import { once } from "node:events";
import { readFile } from "node:fs/promises";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import pg from "pg";
import { onTestFinished } from "vitest";
import { startPostgres } from "../../support/servers/start-sql.js";
import { root } from "../installed.js";

export interface Customers {
  readonly database: { readonly url: string; readonly port: number };
  /** The service's variables for both. */
  readonly env: NodeJS.ProcessEnv;
  query(sql: string, ...values: unknown[]): Promise<unknown[]>;
  /** Gives a customer a new plan at the provider. The caller sends the webhook. */
  changePlan(id: number): void;
  /** Changes these plans without webhooks, and makes the customers due for the sweep, in this order. */
  loseWebhooks(ids: readonly number[]): Promise<void>;
  /**
   * Resolves once the provider has read the customer's plan. It holds that reply back until you call the
   * result.
   */
  holdReply(id: number): Promise<() => void>;
  /** The provider always fails for these. */
  readonly broken: Set<number>;
  /** Those of these customers whose plan in the table isn't the provider's. */
  audit(ids: readonly number[]): Promise<number[]>;
}

/** Their ids start at 1. All are in step, and none is due for the sweep. */
export async function startCustomers(count: number): Promise<Customers> {
  const database = await startPostgres();
  onTestFinished(() => database.stop());
  const client = new pg.Client(database.url);
  await client.connect();
  onTestFinished(() => client.end());
  const query = async (sql: string, ...values: unknown[]) => (await client.query(sql, values)).rows;

  await client.query(await readFile(`${root}examples/sync-service.sql`, "utf8"));
  await query("INSERT INTO customers SELECT i, i, 'plan 0', 'infinity' FROM generate_series(1, $1) i", count);

  const changes = new Map<number, number>();
  const planOf = (id: number): string => `plan ${changes.get(id) ?? 0}`;
  const changePlan = (id: number): void => void changes.set(id, (changes.get(id) ?? 0) + 1);
  const holds = new Map<number, (reply: () => void) => void>();
  const broken = new Set<number>();

  const provider = createServer((request, response) => {
    const id = Number(request.url?.split("/").at(-1));
    const body = JSON.stringify({ plan: planOf(id) });
    const hold = holds.get(id) ?? ((reply) => reply());
    holds.delete(id);
    hold(() => void response.writeHead(broken.has(id) ? 500 : 200).end(body));
  });
  await once(provider.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => provider.close().closeAllConnections());

  return {
    database,
    env: {
      DATABASE_URL: database.url,
      BILLING_URL: `http://127.0.0.1:${(provider.address() as AddressInfo).port}`,
    },
    query,
    changePlan,
    async loseWebhooks(ids) {
      ids.forEach(changePlan);
      const dueAt = "now() - interval '1 minute' + array_position($1, id) * interval '1 ms'";
      await query(`UPDATE customers SET sweep_at = ${dueAt} WHERE id = ANY ($1::bigint[])`, ids);
    },
    holdReply: (id) => new Promise((resolve) => holds.set(id, resolve)),
    broken,
    async audit(ids) {
      const rows = await query("SELECT id::int, plan FROM customers WHERE id = ANY ($1) ORDER BY id", ids);
      return rows.filter(({ id, plan }) => plan !== planOf(id)).map(({ id }) => id as number);
    },
  };
}

export function idsFrom(first: number, count: number): number[] {
  return Array.from({ length: count }, (_, i) => first + i);
}
