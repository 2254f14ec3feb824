/** The service's database. */
import { readFile } from "node:fs/promises";
import pg from "pg";
import { expect, onTestFinished } from "vitest";
import { root } from "../../docs/package/installed.js";
import { startServer } from "../../tools/servers/start-server.js";

export interface Ledger {
  readonly url: string;
  /** Makes this many transfers due at once, between accounts that no customer uses. */
  schedule(count: number): Promise<void>;
  /** How many scheduled transfers have no outcome yet. */
  due(): Promise<number>;
  /** Every confirmed transfer must be recorded, and the records must explain every balance. */
  expectBalanced(confirmedIds: readonly string[]): Promise<void>;
}

export const CUSTOMERS = 10_000;
const OPENING_CENTS = 1_000_000;

const WRONG_BALANCES = `
  SELECT id FROM (
    SELECT id, balance AS cents FROM accounts
    UNION ALL SELECT payer, cents FROM transfers
    UNION ALL SELECT payee, -cents FROM transfers
  ) entries GROUP BY id HAVING sum(cents) <> ${OPENING_CENTS}`;
const MISSING_TRANSFERS = `
  SELECT unnest($1::uuid[]) UNION SELECT id FROM scheduled_transfers EXCEPT SELECT id FROM transfers`;
const SCHEDULE = `
  INSERT INTO scheduled_transfers
  SELECT gen_random_uuid(), ${CUSTOMERS} + 2 * i - 1, ${CUSTOMERS} + 2 * i, i, now() FROM generate_series(1, $1) i`;

export async function startLedger(): Promise<Ledger> {
  const server = await startServer("postgres");
  onTestFinished(() => server.stop());
  const client = new pg.Client(server.url);
  await client.connect();
  onTestFinished(() => client.end());
  const rowsOf = async (sql: string, ...values: unknown[]) => (await client.query(sql, values)).rows;

  await client.query(await readFile(`${root}examples/payment-service.sql`, "utf8"));
  await client.query(`INSERT INTO accounts SELECT generate_series(1, ${2 * CUSTOMERS}), ${OPENING_CENTS}`);

  return {
    url: server.url,
    schedule: async (count) => void (await rowsOf(SCHEDULE, count)),
    due: async () => (await rowsOf("SELECT FROM scheduled_transfers WHERE outcome IS NULL")).length,
    async expectBalanced(confirmedIds) {
      expect(await rowsOf(MISSING_TRANSFERS, confirmedIds), "missing transfers").toEqual([]);
      expect(await rowsOf(WRONG_BALANCES), "wrong balances").toEqual([]);
    },
  };
}
