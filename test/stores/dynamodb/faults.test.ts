/** What only DynamoDB and its client do wrong. The faults of every store are in test/stores/faults. */
import { Agent } from "node:http";
import { DynamoDB } from "@aws-sdk/client-dynamodb";
import { expect, vi } from "vitest";
import { dynamodb } from "../../../src/backends/dynamodb.js";
import type { BackendSession } from "../../../src/store/backend.js";
import { acquire, ALICE, BOB, DEPLOYMENT, expectFault, grant, putInService } from "../../tools/kit.js";
import { describeWithServer } from "../../tools/servers/needs.js";
import { pendingWrites } from "../every/pending-writes.js";
import { backendOn, test } from "./kit.js";
import { refusal, type Meddle, type Reply } from "./meddler.js";

interface Switch {
  readonly meddle: Meddle;
  on: boolean;
  /** The requests of this kind while it is on. */
  sent: number;
}

/** Lets `meddle` treat the first request of one kind after it is switched on. */
function once(operation: string, meddle: Meddle): Switch {
  const found: Switch = {
    on: false,
    sent: 0,
    meddle(request, forward) {
      const isWanted = found.on && request.operation === operation;
      return isWanted && found.sent++ === 0 ? meddle(request, forward) : forward();
    },
  };
  return found;
}

const loseAnswer: Meddle = async (_, forward) => void (await forward());
const loseRequest: Meddle = async () => undefined;

await describeWithServer("dynamodb", "a client that repeats requests", () => {
  /** The lock of `k` is ALICE's. */
  const held = async (session: BackendSession): Promise<void> => {
    await putInService(session);
    await grant(session, "k", { ttlMs: 60_000 });
  };

  test("sends no write twice: if the answer is lost, the effect is unknown", async ({
    place,
    meddled,
    session,
  }) => {
    const lost = once("PutItem", loseAnswer);
    const opened = session(backendOn(await meddled(place, lost.meddle), place), { maxValidityMs: 60_000 });
    await held(opened);
    lost.on = true;
    const released = await expectFault(
      opened.release("k", ALICE),
      "BACKEND_DISCONNECTED",
      /may still execute/,
    );
    expect(released.effect).toBe("unknown");
    expect(lost.sent).toBe(1);
    expect((await opened.inspect("k")).lock, "it was released").toBeUndefined();
    lost.sent = 0;
    await expectFault(acquire(opened, "k"), "BACKEND_DISCONNECTED", /may still execute/);
    expect(lost.sent).toBe(1);
    const { lock } = await opened.inspect("k");
    expect(await grant(opened, "k"), "the same grant").toBe(lock?.fence);
  });

  test("repeats a read, so that a connection that died in a frozen function costs no attempt", async ({
    place,
    meddled,
    session,
  }) => {
    const lost = once("BatchGetItem", loseRequest);
    const opened = session(backendOn(await meddled(place, lost.meddle), place), { maxValidityMs: 60_000 });
    await held(opened);
    lost.on = true;
    expect((await acquire(opened, "k", { owner: BOB })).kind).toBe("held");
    expect(lost.sent).toBe(2);
  });

  test("keeps its settings, and may be used and closed by its owner", async ({ place, client, session }) => {
    const theirs = client(place);
    let seen = 0;
    const count = { step: "build", name: "count" } as const;
    theirs.middlewareStack.add((next) => (args) => (seen++, next(args)), count);
    const before = theirs.middlewareStack.identify();
    const opened = session(backendOn(theirs, place));
    await held(opened);
    expect(seen, "middleware of the owner sees the requests").toBeGreaterThan(3);
    expect(theirs.middlewareStack.identify()).toEqual(before);
    await opened.close();
    await expectFault(acquire(opened, "k"), "BACKEND_NOT_CONNECTED", /closed/);
    expect((await theirs.describeTable({ TableName: place.table })).Table?.TableStatus).toBe("ACTIVE");
  });

  test("keeps a proxy's agent or a custom handler, which can't be copied", async ({
    place,
    client,
    session,
  }) => {
    const httpAgent = new (class ProxyAgent extends Agent {})();
    const connect = vi.spyOn(httpAgent, "createConnection");
    const { region, credentials, requestHandler: stock } = client(place).config;
    const handle = vi.fn(stock.handle.bind(stock));

    for (const requestHandler of [{ httpAgent }, { handle }]) {
      const endpoint = `http://127.0.0.1:${place.port}`;
      await session(backendOn(new DynamoDB({ region, credentials, endpoint, requestHandler }), place)).peek();
    }
    expect(connect).toHaveBeenCalled();
    expect(handle).toHaveBeenCalled();
  });
});

await describeWithServer("dynamodb", "what DynamoDB refuses", () => {
  test("an item that a throttled read omits is not mistaken for a missing one", async ({
    place,
    client,
    meddled,
    session,
  }) => {
    const partly = once("BatchGetItem", async ({ text }, forward) => {
      const reply = await forward();
      const { RequestItems } = JSON.parse(text) as { RequestItems: object };
      const left = JSON.stringify({ Responses: { [place.table]: [] }, UnprocessedKeys: RequestItems });
      return { ...reply, text: left };
    });
    const opened = session(backendOn(await meddled(place, partly.meddle), place));
    await putInService(opened);
    // Granted through another session, because the one that holds a lock releases it without reading.
    await grant(session(backendOn(client(place), place)), "k");
    partly.on = true;
    await expectFault(opened.release("k", ALICE), "BACKEND_BUSY", /throttled/);
    expect(await opened.release("k", ALICE)).toBe("released");
  });

  test.for([
    ["AccessDeniedException", "BACKEND_NO_PERMISSION", "none"],
    ["UnrecognizedClientException", "BACKEND_AUTH", "none"],
    ["ExpiredTokenException", "BACKEND_AUTH", "none"],
    ["ProvisionedThroughputExceededException", "BACKEND_BUSY", "none"],
    ["ThrottlingException", "BACKEND_BUSY", "none"],
    ["TransactionConflictException", "BACKEND_BUSY", "none"],
    ["InternalServerError", "BACKEND_REFUSED", "unknown"],
  ] as const)("%s of a write is %s", async ([name, code, effect], { place, meddled, session }) => {
    const refusing = once("PutItem", async () => refusal(name));
    const opened = session(backendOn(await meddled(place, refusing.meddle), place));
    await putInService(opened);
    refusing.on = true;
    expect((await expectFault(acquire(opened, "k"), code, new RegExp(name))).effect).toBe(effect);
    expect(refusing.sent).toBe(1);
  });

  test("a refused write doesn't fail the rest of its batch", async ({ place, meddled, after }) => {
    const throttling: Meddle = async ({ operation, text }, forward) =>
      operation === "PutItem" && text.includes('"key a"') ? refusal("ThrottlingException") : forward();
    const writes = await pendingWrites(backendOn(await meddled(place, throttling), place), after);

    expect(await writes.batch()).toMatchObject([{ code: "BACKEND_BUSY" }, { version: expect.any(String) }]);
  });

  test("answers may omit their empty fields", async ({ place, meddled, after }) => {
    const terse: Meddle = async (_, forward) => ({ ...(await forward()), text: "{}" });
    const store = backendOn(await meddled(place, terse), place).open(DEPLOYMENT);
    after(() => store.close());
    const page = { prefix: "", cursor: undefined, pageSize: 9 };

    expect((await store.read("k", { mayLockForMs: undefined })).key).toBeUndefined();
    expect([await store.list(page), await store.listJobs(page)]).toEqual([{ keys: [] }, { keys: [] }]);
    expect((await store.checkHealth()).findings).toMatchObject([{ level: "warning" }]);
  });

  test("a grant that cannot be confirmed has an unknown effect", async ({ place, meddled, session }) => {
    let isWritten = false;
    const unconfirmed: Meddle = async ({ operation, text }, forward) => {
      if (isWritten && operation === "BatchGetItem") return refusal("ThrottlingException");
      isWritten = operation === "PutItem" && text.includes('"S":"key k"');
      return forward();
    };
    const opened = session(backendOn(await meddled(place, unconfirmed), place));
    await putInService(opened);
    const fault = await expectFault(
      acquire(opened, "k"),
      "BACKEND_DISCONNECTED",
      /may still execute.*Throttling/,
    );
    expect(fault.effect).toBe("unknown");
  });

  test("a missing table, one with another key, and missing credentials", async ({
    place,
    client,
    session,
  }) => {
    const theirs = client(place);
    const missing = session(backendOn(theirs, { table: "missing" }));
    await expectFault(acquire(missing, "k"), "BACKEND_UNSUPPORTED", /no such table.*create it/);
    await theirs.createTable({
      TableName: `${place.table}-other`,
      KeySchema: [{ AttributeName: "id", KeyType: "HASH" }],
      AttributeDefinitions: [{ AttributeName: "id", AttributeType: "S" }],
      BillingMode: "PAY_PER_REQUEST",
    });
    const other = session(backendOn(theirs, { table: `${place.table}-other` }));
    await expect
      .poll(() => expectFault(acquire(other, "k"), "BACKEND_UNSUPPORTED", /documented key schema/), {
        timeout: 10_000,
      })
      .toBeDefined();
    const nobody = new DynamoDB({
      region: "local",
      endpoint: `http://127.0.0.1:${place.port}`,
      credentials: async () => {
        throw Object.assign(new Error("Could not load credentials"), { name: "CredentialsProviderError" });
      },
    });
    await expectFault(acquire(session(dynamodb(nobody)), "k"), "BACKEND_AUTH", /credentials/);
  });

  test("answers without a Date, which is the clock", async ({ place, meddled, session }) => {
    const dateless: Meddle = async (_, forward) => ({ ...(await forward()), date: null });
    const opened = session(backendOn(await meddled(place, dateless), place));
    await expectFault(acquire(opened, "k"), "BACKEND_UNSUPPORTED", /no Date header/);
  });
});

await describeWithServer("dynamodb", "the health check", () => {
  const levels = async (session: BackendSession): Promise<readonly string[]> => {
    const { findings } = await session.checkHealth();
    return findings.map(({ topic, level, text }) => `${topic}: ${level}: ${text}`);
  };
  const answering =
    (answers: Readonly<Record<string, object>>): Meddle =>
    async ({ operation }, forward) => {
      const { status, date }: Reply = await forward();
      return { status, date, text: JSON.stringify(answers[operation]) };
    };

  test("reports the settings of the table, and changes nothing", async ({ place, client, session }) => {
    const theirs = client(place);
    const opened = session(backendOn(theirs, place));
    const { server, wallMs = 0 } = await opened.checkHealth();
    expect(server).toBe("Amazon DynamoDB");
    expect(Math.abs(wallMs - Date.now())).toBeLessThan(5_000);
    expect(await levels(opened)).toEqual(["storage: warning: expired records are never deleted"]);
    expect((await theirs.scan({ TableName: place.table })).Count).toBe(0);
  });

  test("warns of another attribute for Time to Live", async ({ place, meddled, session }) => {
    const with_ = async (TimeToLiveDescription: object): Promise<readonly string[]> => {
      const meddle = answering({ DescribeTimeToLive: { TimeToLiveDescription } });
      return levels(session(backendOn(await meddled(place, meddle), place)));
    };
    const good = await with_({ TimeToLiveStatus: "ENABLED", AttributeName: "retainUntil" });
    expect(good).toEqual(["storage: good: expired records are deleted"]);
    const other = await with_({ TimeToLiveStatus: "ENABLED", AttributeName: "expires" });
    expect(other).toContain("storage: warning: expired records are never deleted");
  });

  test("needs no extra permission", async ({ place, meddled, session }) => {
    const denied: Meddle = async ({ operation }, forward) =>
      operation.startsWith("Describe") ? refusal("AccessDeniedException") : forward();
    const opened = session(backendOn(await meddled(place, denied), place));
    await putInService(opened);
    await grant(opened, "k");
    expect((await opened.checkHealth()).findings).toEqual([]);
  });
});
