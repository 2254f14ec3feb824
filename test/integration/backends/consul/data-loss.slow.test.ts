/** A data loss between a request's read and its write, and the stored data. */
import { expect } from "vitest";
import { EMPTY_RECORD } from "../../../../src/core/protocol/lock-record.js";
import { readKey, swapKey } from "../../../../src/testing/conformance/one-record.js";
import { acquire, ALICE, DEPLOYMENT, expectFault, grant, putInService } from "../../../support/kit.js";
import { describeWithServer } from "../../../support/servers/needs.js";
import { ask, backendOn, keysOn, test } from "./kit.js";

await describeWithServer("consul-1.7", "what is stored in Consul", () => {
  test("foreign values are refused and not changed", async ({ place, session }) => {
    const opened = session(backendOn(place));
    await putInService(opened);
    await grant(opened, "k");
    const [record = ""] = await keysOn(place, `${place.prefix}/keys/`);
    await ask(place, "PUT", `/v1/kv/${record}`, { body: "foreign data" });
    await expectFault(acquire(opened, "k"), "BACKEND_WRONG_TYPE");
    await expectFault(opened.release("k", ALICE), "BACKEND_WRONG_TYPE");
    expect((await ask(place, "GET", `/v1/kv/${record}?raw`)).text).toBe("foreign data");
    expect(await opened.list({ prefix: "", cursor: undefined, pageSize: 10 })).toMatchObject({ keys: [] });
    const [seal = ""] = await keysOn(place, `${place.prefix}/meta/`);
    await ask(place, "DELETE", `/v1/kv/${seal}`);
    await expectFault(opened.status(), "BACKEND_METADATA_MISMATCH", /is corrupt.*is missing/);
    await ask(place, "PUT", "/v1/kv/other/meta", { body: "foreign data" });
    await ask(place, "PUT", "/v1/kv/other/meta/x", { body: "" });
    const foreign = session(backendOn(place, { prefix: "other" }));
    await expectFault(foreign.status(), "BACKEND_METADATA_MISMATCH");
    expect((await ask(place, "GET", "/v1/kv/other/meta?raw")).text).toBe("foreign data");
  });

  test("a lock that has its old index again after a data loss isn't released", async ({
    place,
    session,
    after,
  }) => {
    const opened = session(backendOn(place));
    await putInService(opened);
    const store = backendOn(place).open(DEPLOYMENT);
    after(() => store.close());
    const read = () => readKey(store, "k", { mayLockForMs: undefined });
    const { metadata } = await read();

    await opened.quarantine();
    await putInService(opened);
    await grant(opened, "k");

    // Consul's own writes take indexes too, so no test can make one repeat. This read has the result.
    const condition = { seen: { ...(await read()), metadata }, underMetadata: false };
    expect(await swapKey(store, "k", EMPTY_RECORD, condition)).toBe("conflict");
  });

  test("keys of the application are neither read nor changed", async ({ place, session }) => {
    const theirs = ["app/config", `${place.prefix}-app`, `${place.prefix}/markers`];
    for (const path of theirs) {
      await ask(place, "PUT", `/v1/kv/${path}`, { body: "mine" });
    }
    // A hundred writes at once take longer than a second on a busy machine.
    const opened = session(backendOn(place));
    await putInService(opened);
    const busy = Array.from({ length: 50 }, (_, i) => ask(place, "PUT", `/v1/kv/app/${i}`, { body: "x" }));
    const kinds = await Promise.all(Array.from({ length: 50 }, (_, i) => acquire(opened, `k${i}`)));
    await Promise.all(busy);
    expect(new Set(kinds.map(({ kind }) => kind))).toEqual(new Set(["granted"]));
    await opened.quarantine();
    for (const path of theirs) {
      expect((await ask(place, "GET", `/v1/kv/${path}?raw`)).text).toBe("mine");
    }
  });
});
