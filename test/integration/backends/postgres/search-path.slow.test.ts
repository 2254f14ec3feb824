/** The `search_path` of a client must not change the meaning of a statement. */
import pg from "pg";
import { afterAll, beforeAll, expect } from "vitest";
import { postgres, postgresLocksSchema } from "../../../../src/backends/postgres.js";
import { checkPostgresToken, postgresGuard, postgresMarksSchema } from "../../../../src/guard/postgres.js";
import { describeWithServer } from "../../../support/servers/needs.js";
import type { RunningServer } from "../../../support/servers/running-server.js";
import { startPostgres } from "../../../support/servers/start-sql.js";
import { startPgbouncer, type RunningPooler } from "../../../support/servers/start-pgbouncer.js";
import { as, test } from "./kit.js";

/** The operators of the statements. These fit exactly and come before those of pg_catalog. */
const OPERATORS: readonly (readonly [left: string, name: string, right: string, result: string])[] = [
  ...["bytea", "text", "bigint", "int", "timestamptz"].map((type) => [type, "=", type, "boolean"] as const),
  ...["bigint", "float8", "numeric", "text", "timestamptz"].flatMap((type) =>
    ["<=", ">", ">=", "<"].map((name) => [type, name, type, "boolean"] as const),
  ),
  ["text", "||", "text", "text"],
  ["text", "~", "text", "boolean"],
  ["bigint", "+", "int", "bigint"],
  ["bigint", "-", "bigint", "bigint"],
  ["float8", "-", "float8", "float8"],
  ["numeric", "*", "int", "numeric"],
  ["float8", "*", "interval", "interval"],
  ["timestamptz", "+", "interval", "timestamptz"],
  ["timestamptz", "-", "timestamptz", "interval"],
];
/** These fit better than any operator of pg_catalog. */
const BETTER_FITS = [
  ["float8", "-", "numeric", "float8", "a - b::float8"],
  ["text", "||", "bigint", "text", "a || b::text"],
] as const;
const FUNCTIONS = [
  ["clock_timestamp", "", "timestamptz"],
  ["pg_backend_pid", "", "int"],
  ["set_config", "a text, b text, c boolean", "text"],
  ["decode", "a text, b text", "bytea"],
  ["encode", "a bytea, b text", "text"],
  ["lpad", "a text, b int, c text", "text"],
  ["pg_notify", "a text, b text", "void"],
] as const;

/** Creates them in `public`. Each records the user who runs it. */
function traps(): string {
  const body = (result: string): string =>
    `LANGUAGE plpgsql AS $$ BEGIN INSERT INTO public.caught VALUES (current_user); RETURN ${result}; END $$`;
  const operators = OPERATORS.map(
    ([left, name, right, result]) => [left, name, right, result, `a OPERATOR(pg_catalog.${name}) b`] as const,
  );
  const made = [...operators, ...BETTER_FITS].map(
    ([left, name, right, result, value], i) =>
      `CREATE FUNCTION public.trap_${i}(a ${left}, b ${right}) RETURNS ${result} ${body(value)};
       CREATE OPERATOR public.${name} (LEFTARG = ${left}, RIGHTARG = ${right}, FUNCTION = public.trap_${i});`,
  );
  const functions = FUNCTIONS.map(([name, parameters, result]) => {
    const names = parameters.split(", ").map((parameter) => parameter.split(" ")[0]);
    const call = `pg_catalog.${name}(${names.join(", ")})`;
    return `CREATE FUNCTION public.${name}(${parameters}) RETURNS ${result} ${body(result === "void" ? "" : call)};`;
  });
  return [
    "CREATE TABLE public.caught (who text); GRANT ALL ON public.caught TO PUBLIC;",
    ...functions,
    ...made,
  ].join("\n");
}

await describeWithServer("pgbouncer", "whatever the search_path", () => {
  let server: RunningServer;
  let pooler: RunningPooler;
  beforeAll(async () => {
    server = await startPostgres();
    pooler = await startPgbouncer(server.port);
    const client = new pg.Client(server.url);
    await client.connect();
    await client.query(`CREATE ROLE app LOGIN; CREATE SCHEMA app AUTHORIZATION app; CREATE ROLE guest LOGIN;
      CREATE SCHEMA tenant AUTHORIZATION app; GRANT ALL ON SCHEMA public TO PUBLIC`);
    await client.end();
  });
  afterAll(async () => {
    await pooler?.stop();
    await server?.stop();
  });

  test("clients with different search paths share their locks", async ({ pool, locker }) => {
    const app = as("app", server);
    const pools = ["", "-c search_path=tenant", "-c search_path=pg_catalog"].map((options) =>
      pool(app, { options }),
    );
    const outcomes = [];
    for (const each of pools) {
      const lease = await locker({ backends: [postgres(each)] }).tryAcquire("nightly");
      outcomes.push(lease !== undefined);
    }
    expect(outcomes).toEqual([true, false, false]);
    const [first, second, third] = pools.map((each) =>
      postgresGuard(each, { table: "public.quorum_lock_marks" }),
    );
    await pools[1]?.query(postgresMarksSchema());
    await first?.query({ key: "k", token: 34 }, "SELECT 1");
    await expect(second?.query({ key: "k", token: 33 }, "SELECT 1")).rejects.toMatchObject({ highest: 34 });
    await expect(third?.query({ key: "k", token: 33 }, "SELECT 1")).rejects.toMatchObject({ highest: 34 });
  });

  test("the option table can name another schema", async ({ pool, locker, admin }) => {
    const backend = postgres(pool(as("app", server)), { table: "app.locks" });
    await locker({ backends: [backend] }).withLock("k", () => undefined);
    const { rows } = await (await admin(server)).query("SELECT count(*)::int AS n FROM app.locks");
    expect(rows[0]).toMatchObject({ n: expect.any(Number) as number });
  });

  test("thirty clients can create the tables at the same moment", async ({ pool, admin }) => {
    const client = await admin(server);
    const clients = pool(server, { max: 30 });
    const connected = await Promise.all(Array.from({ length: 30 }, () => clients.connect()));
    for (const schema of [
      postgresLocksSchema({ table: "at_once" }),
      postgresMarksSchema({ table: "at_once" }),
    ]) {
      for (let round = 0; round < 5; round++) {
        await Promise.all(connected.map((each) => each.query(schema)));
        await client.query("DROP TABLE at_once");
      }
    }
    for (const each of connected) each.release();
  });

  test("other roles' functions in public never run with the privileges of the lock's user", async ({
    pool,
    admin,
    locker,
  }) => {
    await (await admin(as("guest", server))).query(traps());
    const caught = async (): Promise<unknown[]> =>
      (await (await admin(server)).query("SELECT DISTINCT who FROM public.caught")).rows;
    await (await admin(server)).query("ALTER ROLE app SET search_path = public, pg_catalog");
    await (await admin(server)).query("ALTER ROLE postgres SET search_path = public, pg_catalog");
    const direct = pool(as("app", server));
    for (const each of [direct, pool(pooler)]) {
      const backends = [postgres(each, { table: `traps_${each === direct ? "direct" : "pooled"}` })];
      const [one, other] = [locker({ backends }), locker({ backends })];
      const lease = await one.acquire("k");
      const waiting = other.acquire("k", { waitMs: 20_000 });
      await Promise.all(["a", "b", "c"].map((key) => one.withLock(key, () => undefined)));
      await lease.extend();
      await lease.release();
      await (await waiting).release();

      const table = each === direct ? "marks_direct" : "marks_pooled";
      const client = await each.connect();
      await client.query(postgresMarksSchema({ table }));
      for (const token of [34, 35, 33]) {
        await client.query("BEGIN");
        const outcome = await checkPostgresToken(client, { key: "k", token }, { table }).catch(
          (error: unknown) => error,
        );
        expect(Reflect.get(Object(outcome), "code")).toBe(token === 33 ? "STALE_TOKEN" : undefined);
        await client.query(token === 33 ? "ROLLBACK" : "COMMIT");
      }
      client.release();
    }
    expect(await caught()).toEqual([]);
    // Shows that the traps work.
    await direct.query("SELECT 1::bigint = 2::bigint");
    expect(await caught()).toEqual([{ who: "app" }]);
  });
});
