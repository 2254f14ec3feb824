/**
 * pg only loads its code for `.pgpass` during a login, and a deployment may have deleted that code by then.
 */
import pg from "pg";
import { expect, test } from "vitest";
import { postgres } from "../../../src/backends/postgres.js";
import { preload } from "../../../src/config/reopen.js";
import type { BackendData } from "../../../src/core/store/backend.js";

test("the renewal worker isn't ready for PostgreSQL until it has logged in", async () => {
  const unreachable = postgres(new pg.Pool({ connectionString: "postgres://app@127.0.0.1:1/app" }));
  expect(await preload([unreachable.asData?.() as BackendData], {})).toBe(false);
});
