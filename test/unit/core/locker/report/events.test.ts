import { describe, expect, onTestFinished, test, vi } from "vitest";
import type { Logger } from "../../../../../src/index.js";
import type { LockerEventName } from "../../../../../src/core/locker/report/events.js";
import { secretOf } from "../../../../../src/core/protocol/owner.js";
import { createStage, startedClient, startedStage } from "../stage.js";
import { tryWithDetails } from "../../../../support/try-with-details.js";

interface Line {
  readonly level: string;
  readonly fields: Readonly<Record<string, unknown>>;
  readonly text: string;
}

function loggerOf(lines: Line[]): Logger {
  const at =
    (level: string) =>
    (fields: object, text: string): void => {
      lines.push({ level, fields: { ...fields }, text });
    };
  return { debug: at("debug"), info: at("info"), warn: at("warn"), error: at("error") };
}

describe("events", () => {
  test("come with the documented fields", async () => {
    const stage = createStage();
    const first = stage.client({ label: "web 1" });
    const lease = await stage.wait(first.locker.acquire("key", { keepAlive: false }));
    const { ownerHash } = lease.toJSON();
    const ofLease = { key: "key", token: lease.token, ownerHash, label: "web 1" };
    expect(first.events("acquired")).toEqual([
      {
        ...ofLease,
        validityMs: expect.closeTo(989.05, 1) as number,
        waitedMs: 0,
        attempts: 2,
        votes: expect.arrayContaining([{ backend: "b1", vote: "granted", elapsedMs: 0 }]) as unknown,
      },
    ]);
    const second = await startedClient(stage);
    await stage.wait(tryWithDetails(second.locker, "key"));
    expect(second.events("acquireFailed")).toEqual([
      {
        key: "key",
        reason: "held",
        waitedMs: 0,
        attempts: 1,
        votes: expect.arrayContaining([
          { backend: "b1", vote: "held", elapsedMs: 0, remainingMs: expect.any(Number) as number },
        ]) as unknown,
      },
    ]);
    await stage.wait(lease.extend());
    expect(first.events("extended")).toEqual([
      { ...ofLease, remainingMs: expect.any(Number) as number, votes: expect.any(Array) as unknown },
    ]);
    for (const link of first.links) link.kill();
    await stage.error(lease.extend());
    expect(first.events("atRisk")).toEqual([
      { ...ofLease, remainingMs: expect.any(Number) as number, votes: expect.any(Array) as unknown },
    ]);
    expect(first.events("backendError")).toMatchObject([
      { backend: "b1", error: { code: "BACKEND_NOT_CONNECTED" } },
      { backend: "b2" },
      { backend: "b3" },
    ]);
    for (const link of first.links) link.revive();
    await stage.wait(lease.extend());
    expect(first.events("backendRecovered").map(({ backend }) => backend)).toEqual(["b1", "b2", "b3"]);
    await stage.wait(lease.release());
    expect(first.events("released")).toEqual([
      { ...ofLease, outcome: "released", heldMs: expect.any(Number) as number },
    ]);
    const lost = await stage.wait(first.locker.acquire("lost"));
    for (const link of first.links) link.kill();
    await stage.time.advance(2_000);
    expect(first.events("lost")).toEqual([
      {
        key: "lost",
        outage: "b1, b2 and b3 failed (connection refused)",
        token: lost.token,
        ownerHash: lost.toJSON().ownerHash,
        label: "web 1",
        reason: "expired",
        heldMs: Math.ceil(989.05 - 25),
      },
    ]);
  });

  test("report a backend's fault once until it recovers", async () => {
    const { stage, locker, links, events } = await startedStage();
    links[0]?.kill();
    for (const key of ["a", "b", "c"]) await stage.wait(locker.acquire(key));
    expect(events("backendError")).toHaveLength(1);
    links[0]?.revive();
    await stage.wait(locker.acquire("d"));
    links[0]?.kill();
    await stage.wait(locker.acquire("e"));
    expect(events("backendError")).toHaveLength(2);
  });

  test("reach a listener until it stops listening", async () => {
    const { stage, locker } = await startedStage();
    const heard: number[] = [];
    const stop = locker.on("acquired", ({ token }) => heard.push(token));
    const lease = await stage.wait(locker.acquire("a"));
    stop();
    await stage.wait(locker.acquire("b"));
    expect(heard).toEqual([lease.token]);
  });

  test("break nothing when a listener or the logger throws, or an async one rejects", async () => {
    const stage = createStage();
    const thrown = new Error("mine");
    const bad = (): never => {
      throw thrown;
    };
    const { locker, events } = await startedClient(stage, {
      logger: { debug: bad, info: bad, warn: bad, error: bad },
    });
    for (const name of ["acquired", "released", "extended", "lost"] as const) {
      locker.on(name, bad);
      locker.on(name, async () => Promise.reject(thrown));
    }
    const lease = await stage.wait(locker.acquire("key"));
    await stage.wait(lease.extend());
    expect(await stage.wait(lease.release())).toBe("released");
    await stage.error(locker.withLock("lost", { keepAlive: false }, () => stage.time.sleep(2_000)));
    expect(events("lost")).toHaveLength(1);
  });

  test("with an unknown name are rejected", () => {
    const { locker } = createStage().client();
    expect(() => locker.on("aquired" as LockerEventName, () => undefined)).toThrow(
      expect.objectContaining({
        code: "INVALID_OPTION",
        message: expect.stringMatching(/acquired, acquireFailed/) as string,
      }),
    );
    expect(() => locker.on("lost", 5 as never)).toThrow(expect.objectContaining({ code: "INVALID_OPTION" }));
  });
});

describe("the logger", () => {
  test("shows why a lock was lost, and only at debug level who held which lock for how long", async () => {
    const stage = createStage();
    const lines: Line[] = [];
    const { locker, links } = await startedClient(stage, { logger: loggerOf(lines), label: "web-1" });
    lines.length = 0;
    await stage.wait(locker.withLock("good", () => stage.time.sleep(250)));
    const lease = await stage.wait(locker.acquire("bad", { keepAlive: true }));
    for (const link of links) link.kill();
    await stage.time.advance(2_000);
    const logged = lines.filter(({ fields }) => "key" in fields);
    const about = {
      label: "web-1",
      ownerHash: expect.any(String) as string,
      token: expect.any(Number) as number,
    };
    expect(logged.filter(({ fields }) => fields["lockEvent"] !== "atRisk")).toEqual([
      {
        level: "debug",
        text: "lock acquired",
        fields: expect.objectContaining({ ...about, key: "good" }) as unknown,
      },
      {
        level: "debug",
        text: "lock released",
        fields: { ...about, lockEvent: "released", key: "good", outcome: "released", heldMs: 250 },
      },
      {
        level: "debug",
        text: "lock acquired",
        fields: {
          ...about,
          lockEvent: "acquired",
          key: "bad",
          validityMs: 989.05,
          waitedMs: 0,
          attempts: 1,
          votes: expect.any(Array) as unknown,
        },
      },
      {
        level: "error",
        text: 'lease lost on "bad": b1, b2 and b3 failed (connection refused)',
        fields: expect.objectContaining({ ...about, token: lease.token, reason: "expired" }) as unknown,
      },
    ]);
  });

  test("says once that a lease is at risk, however often its renewal fails", async () => {
    const stage = createStage();
    const lines: Line[] = [];
    const { locker, links, events } = await startedClient(stage, { logger: loggerOf(lines), ttlMs: 10_000 });
    await stage.wait(locker.acquire("key"));
    for (const link of links) link.kill();
    await stage.time.advance(10_000);
    expect(events("atRisk").length).toBeGreaterThan(1);
    expect(lines.filter(({ text }) => text.startsWith('lease at risk on "key"'))).toHaveLength(1);
  });

  test.each([
    { upSeconds: 1, story: ["backendError"] },
    { upSeconds: 8, story: ["backendError", "backendVoting", "backendError"] },
  ])(
    "is silent about a backend that fails every $upSeconds s, until it has been steady",
    async ({ upSeconds, story }) => {
      const stage = createStage();
      const lines: Line[] = [];
      const { locker, links, events } = await startedClient(stage, { logger: loggerOf(lines) });
      const lock = () => stage.wait(locker.withLock("key", () => stage.time.sleep(1_000)));
      const logged = (): readonly unknown[] =>
        lines
          .filter(({ level, fields }) => level !== "debug" && fields["backend"] === "b1")
          .map(({ fields }) => fields["lockEvent"]);
      lines.length = 0;

      for (let flaps = 1; flaps <= 10; flaps++) {
        links[0]?.kill();
        await lock();
        links[0]?.revive();
        for (let i = 0; i < upSeconds; i++) await lock();
      }
      expect(events("backendError").length).toBeGreaterThanOrEqual(10);
      expect(logged()).toEqual(story);

      await stage.time.advance(300_000);
      await lock();
      links[0]?.kill();
      await lock();
      expect(logged()).toEqual([...story, "backendVoting", "backendError"]);
    },
  );

  test.each([
    ["an outage", false],
    ["a restart", true],
  ])("tells the story of %s, and says that the backend votes only once it does", async (_, losesData) => {
    const stage = createStage();
    const lines: Line[] = [];
    const { locker, links } = await startedClient(stage, { logger: loggerOf(lines) });
    const story = (): string[] => lines.filter(({ level }) => level !== "debug").map(({ text }) => text);
    const lock = () => stage.wait(locker.withLock("key", () => stage.time.sleep(1_000)));
    lines.length = 0;

    links[0]?.kill();
    await lock();
    if (losesData) stage.memoryBackends[0]?.restart("lost");
    links[0]?.revive();
    for (let seconds = 0; seconds < 70; seconds++) {
      await lock();
      const isVoting = locker.status().backends[0]?.state === "voting";
      // The line waits until the last fault is five seconds old.
      if (seconds > 5 || !isVoting) expect(story().includes("backend b1 is ready again")).toBe(isVoting);
    }

    expect(story()).toEqual([
      expect.stringMatching(/^backend b1 failed: connection refused \(check that the server is running/),
      ...(losesData
        ? [
            "backend b1 had no lock data, and has been set up",
            expect.stringMatching(/^backend b1 is quarantined for [\dms]+: .*restart/),
          ]
        : []),
      "backend b1 is ready again",
    ]);
  });

  test("is not called for levels that are off", async () => {
    const stage = createStage();
    const lines: Line[] = [];
    const logger = { ...loggerOf(lines), isLevelEnabled: (level: string) => level !== "debug" };
    const { locker } = await startedClient(stage, { logger });
    await stage.wait(locker.withLock("key", () => undefined));
    expect(lines.filter(({ level }) => level === "debug")).toEqual([]);
  });

  test("gets one JSON-serializable line per event, and never the owner", async () => {
    const stage = createStage();
    const lines: Line[] = [];
    const { locker, links, heard } = stage.client({ logger: loggerOf(lines) });
    const lease = await stage.wait(locker.acquire("key"));
    const owners = new Set((await stage.owners("key")).filter((owner) => owner !== undefined));
    expect(owners.size).toBe(1);
    await stage.wait(lease.extend());
    for (const link of links) link.kill();
    await stage.error(lease.extend());
    await stage.wait(tryWithDetails(locker, "other"));
    await stage.time.advance(5_000);
    for (const link of links) link.revive();
    await stage.wait(lease.release());
    await stage.time.advance(30_000);
    expect(
      lines
        .map(({ fields }) => fields["lockEvent"])
        .filter((name) => name !== "atRisk" && name !== "backendStamped")
        .toSorted(),
    ).toEqual(
      heard
        .filter(({ event }) => !("code" in event && event.code === "BACKEND_NOT_VOTING"))
        .map(({ name }) => name)
        .filter((name) => name !== "atRisk")
        .toSorted(),
    );
    const text = lines.map((line) => JSON.stringify(line)).join("\n");
    for (const owner of owners) expect(text).not.toContain(secretOf(owner));
    expect(text).toContain(lease.toJSON().ownerHash);
    expect(text).toContain(`"token":${lease.token}`);
    const nested = lines
      .flatMap(({ fields }) => Object.values(fields))
      .filter((value) => typeof value === "object");
    expect(nested.every(Array.isArray)).toBe(true);
    expect(new Set(lines.map(({ level }) => level))).toEqual(new Set(["debug", "info", "warn", "error"]));
  });

  test("is off by default", async () => {
    const outputs = [
      ...(["debug", "info", "log", "warn", "error"] as const).map((method) => vi.spyOn(console, method)),
      ...[process.stdout, process.stderr].map((stream) => vi.spyOn(stream, "write")),
    ];
    onTestFinished(() => outputs.forEach((output) => output.mockRestore()));

    const stage = createStage();
    const { locker } = stage.client();
    await stage.wait(locker.acquire("key"));
    expect(outputs.flatMap<unknown>(({ mock }) => mock.calls)).toEqual([]);
  });
});

describe("an error", () => {
  test("can be written as JSON, tokens included", async () => {
    const { stage, locker, links } = await startedStage();
    const lease = await stage.wait(locker.acquire("key"));
    await stage.wait(lease.release());
    const lost = await stage.error(lease.extend());
    expect(JSON.parse(JSON.stringify(lost))).toMatchObject({
      name: "LeaseLostError",
      code: "LEASE_LOST",
      message: lost.message,
      token: lease.token,
    });
    for (const link of links) link.kill();
    const refused = await stage.error(locker.acquire("key", { waitMs: 0 }));
    expect(JSON.parse(JSON.stringify(refused))).toMatchObject({
      code: "NO_QUORUM",
      votes: [{ backend: "b1", code: "BACKEND_NOT_CONNECTED" }, {}, {}],
    });
  });
});
