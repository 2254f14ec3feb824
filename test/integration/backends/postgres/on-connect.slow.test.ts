/** A pool's `onConnect` hook prepares our connections as it does the application's. */
import { expect } from "vitest";
import { postgres } from "../../../../src/backends/postgres.js";
import { describeWithServer } from "../../../support/servers/needs.js";
import { as, test } from "./kit.js";

await describeWithServer("postgres", "a pool's onConnect hook", () => {
  test("runs before the first statement, and no lock is granted if it fails", async ({
    postgresServer,
    admin,
    pool,
    locker,
  }) => {
    const server = await postgresServer();
    const client = await admin(server);
    await client.query("CREATE ROLE app SUPERUSER; CREATE ROLE temporary_1 LOGIN NOINHERIT IN ROLE app");

    const withRole = pool(as("temporary_1", server), { onConnect: (made) => made.query("SET ROLE app") });
    const working = locker({ backends: [postgres(withRole)] });
    expect(await working.withLock("job", () => "locked")).toBe("locked");

    const failing = pool(server, { onConnect: (made) => made.query("SET ROLE nobody") });
    const refused = locker({ backends: [postgres(failing)] }).withLock("job", { waitMs: 0 }, () => undefined);
    await expect(refused).rejects.toThrow(/role "nobody" does not exist/);
  });
});
