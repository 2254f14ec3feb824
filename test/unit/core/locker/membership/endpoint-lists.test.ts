/** Clients whose endpoint list differs from the membership, in its addresses or in its servers. */
import { describe, expect, test } from "vitest";
import { openSession } from "../../../../../src/core/store/session.js";
import type { MemoryBackend } from "../../../../../src/backends/memory.js";
import type { FaultyBackend } from "../../../../../src/testing/index.js";
import {
  ANY_DEPLOYMENT,
  createStage,
  makeVolatile,
  startedClient,
  warmSpares,
  type Client,
  type Stage,
} from "../stage.js";
import { tryWithDetails } from "../../../../tools/try-with-details.js";

const OPTIONS = { ttlMs: 30_000, maxValidityMs: 30_000, clockSkewMs: 100, waitMs: 10_000 };

function createForgetfulStage(n: number): Stage {
  const stage = createStage({ n });
  makeVolatile(stage);
  return stage;
}

/** Leaves out the warning that every client with aliases gets; see `addresses.test.ts`. */
const warningsOf = (client: Client): readonly string[] =>
  client
    .events("warning")
    .map(({ message }) => message)
    .filter(
      (text) => text.startsWith("check the list of backends:") && !text.includes("the membership knows"),
    );

const FAULTS: Readonly<Record<string, (link: FaultyBackend) => void>> = {
  "is down": (link) => link.kill(),
  hangs: (link) => link.setDelay({ toMs: [1e6, 1e6], backMs: [1, 1] }),
};

describe.each([
  { n: 3, failing: [0], aliases: [0, 1, 2] },
  { n: 3, failing: [2], aliases: [2] },
  { n: 5, failing: [1, 4], aliases: [0, 1, 2, 3, 4] },
])("a new process with aliases for $aliases of $n servers", ({ n, failing, aliases }) => {
  test.each(Object.entries(FAULTS))(
    "gets a lock at once, and takes no server for a non-member, while a minority %s",
    async (_, fail) => {
      const stage = createForgetfulStage(n);
      await startedClient(stage, OPTIONS);
      const job = stage.client({ ...OPTIONS, aliases });
      for (const index of failing) fail(job.links[index] as FaultyBackend);

      const acquiring = job.locker.acquire("job", { waitMs: 0 });
      expect(await stage.lasting(acquiring)).toBeLessThan(50);
      await acquiring;
      expect(warningsOf(job)).toEqual([]);
    },
  );
});

// The history that assumption A6 excludes: b1 to b3 are one deployment, and b4 is another.
describe("a client that wrongly presumes a silent endpoint to be a member", () => {
  async function presuming(): Promise<{ readonly stage: Stage; readonly client: Client }> {
    const stage = createForgetfulStage(4);
    await startedClient(stage, { ...OPTIONS, of: [0, 1, 2] });
    await startedClient(stage, { ...OPTIONS, of: [3] });
    const client = stage.client({ ...OPTIONS, of: [0, 1, 3] });
    client.links[2]?.kill();
    await stage.wait(client.locker.acquire("job", { keepAlive: true }));

    client.links[2]?.revive();
    await stage.time.advance(2_000);
    return { stage, client };
  }

  test("stops taking locks and warns when the endpoint turns out to serve another deployment", async () => {
    const { stage, client } = await presuming();
    expect((await stage.error(client.locker.acquire("other"))).code).toBe("DEPLOYMENT_MISMATCH");
    expect(warningsOf(client)).toEqual([expect.stringContaining("b4 belongs to another deployment")]);
  });

  test("goes on repairing its deployment for the lease that it holds", async () => {
    const { stage } = await presuming();
    stage.memoryBackends[0]?.restart("lost");
    await stage.time.advance(2_000);
    const session = openSession(stage.memoryBackends[0] as MemoryBackend, { ...ANY_DEPLOYMENT, ...OPTIONS });
    expect((await session.status()).identity.membership).toBeDefined();
  });
});

describe("a client that lists three servers while one votes", () => {
  async function grown(): Promise<{ readonly stage: Stage; readonly client: Client }> {
    const stage = createForgetfulStage(3);
    await startedClient(stage, { ...OPTIONS, of: [0] });
    await warmSpares(stage, OPTIONS);
    const client = stage.client(OPTIONS);
    for (let i = 0; i < 3; i++) await stage.wait(client.locker.withLock("job", () => undefined));
    return { stage, client };
  }

  test("warns once, and names change-servers", async () => {
    const { client } = await grown();
    expect(warningsOf(client)).toEqual([
      expect.stringMatching(/b2 and b3 are not known members.*change-servers/),
    ]);
  });

  test("names change-servers when that server is down, also in a new process", async () => {
    const { stage, client } = await grown();
    for (const { locker, links } of [client, stage.client(OPTIONS)]) {
      links[0]?.kill();
      expect((await stage.error(locker.acquire("job"))).message).toContain("change-servers");
    }
  });

  test("names change-servers when a new process waits for one of the other two", async () => {
    const { stage } = await grown();
    const { locker, links } = stage.client(OPTIONS);
    links[2]?.kill();
    expect((await stage.error(locker.acquire("job"))).message).toMatch(
      /b3 must respond at least once.*change-servers/,
    );
  });

  test("lets a new process get a free lock in its only try", async () => {
    const { stage } = await grown();
    const { locker, links } = stage.client(OPTIONS);
    for (const link of links) link.setDelay({ toMs: [2, 2], backMs: [2, 2] });
    expect(await stage.wait(tryWithDetails(locker, "job"))).toMatchObject({ acquired: true });
  });

  test("does not warn during change-servers, or after it", async () => {
    const { stage } = await grown();
    const operator = stage.client(OPTIONS);
    await stage.wait(operator.locker.admin.changeServers());
    await stage.wait(operator.locker.withLock("job", () => undefined));
    expect(warningsOf(operator)).toEqual([]);
  });
});

test("a client that lists two members of three is warned too", async () => {
  const stage = createForgetfulStage(3);
  await startedClient(stage, OPTIONS);
  const client = stage.client({ ...OPTIONS, of: [0, 1] });
  await stage.wait(client.locker.acquire("job"));
  expect(warningsOf(client)).toEqual([expect.stringContaining("lists 2 backends and the membership has 3")]);
});

test("two clients whose requests cross two separate bootstraps do not join different deployments", async () => {
  const stage = createStage({ n: 2 });
  const clients = [stage.client(OPTIONS), stage.client(OPTIONS)];
  clients[0]?.links[1]?.setDelay({ toMs: [100, 100], backMs: [1, 1] });
  clients[1]?.links[0]?.setDelay({ toMs: [100, 100], backMs: [1, 1] });
  const outcomes = Promise.allSettled(clients.map(({ locker }) => locker.acquire("job")));

  await stage.time.advance(5);
  const tries = [0, 1].map((index) =>
    stage.client({ ...OPTIONS, of: [index] }).locker.withLock("try", () => undefined),
  );
  await stage.wait(Promise.all(tries));

  const refusal = { status: "rejected", reason: { code: "DEPLOYMENT_MISMATCH" } };
  expect(await stage.wait(outcomes)).toMatchObject([refusal, refusal]);
});

describe("a client with aliases that started while a member was dead", () => {
  test("goes on after that member is removed, and so does a new process", async () => {
    const stage = createForgetfulStage(3);
    await startedClient(stage, OPTIONS);
    const [running, later] = [0, 1].map(() => stage.client({ ...OPTIONS, aliases: [0, 1, 2] })) as [
      Client,
      Client,
    ];
    for (const { links } of [running, later]) links[2]?.kill();
    await stage.wait(running.locker.withLock("job", () => undefined));

    await stage.wait(
      stage.client({ ...OPTIONS, of: [0, 1] }).locker.admin.changeServers({ othersAreStopped: true }),
    );

    for (const client of [running, later]) {
      await stage.wait(client.locker.withLock("job", () => undefined));
      expect(warningsOf(client)).toEqual([expect.stringContaining("b3 is not a known member")]);
    }
  });

  test("takes no server for a removed one if the other clients have switched to new addresses", async () => {
    const stage = createForgetfulStage(3);
    await startedClient(stage, OPTIONS);
    await stage.wait(stage.client({ ...OPTIONS, aliases: [0, 1, 2] }).locker.admin.changeServers());
    const client = stage.client(OPTIONS);
    client.links[2]?.kill();
    await stage.wait(client.locker.acquire("job"));
    expect(warningsOf(client)).toEqual([]);
  });
});

describe("a new process that has to ask a non-member twice", () => {
  test("reclaims a member that was tried alone, instead of being refused", async () => {
    const stage = createForgetfulStage(4);
    await startedClient(stage, { ...OPTIONS, of: [0, 1, 2] });
    await warmSpares(stage, OPTIONS);
    await startedClient(stage, OPTIONS);
    stage.memoryBackends[2]?.restart("lost");
    await startedClient(stage, { ...OPTIONS, of: [2] });

    const { locker, links } = stage.client(OPTIONS);
    links.forEach((link, i) => link.setDelay({ toMs: [1, 1], backMs: i === 3 ? [5, 5] : [1, 1] }));
    expect(await stage.wait(locker.acquire("job"))).toMatchObject({ key: "job" });
  });

  test("gives up soon, and names that server, if it dies between the two requests", async () => {
    const stage = createStage({ n: 2 });
    await startedClient(stage, { ...OPTIONS, of: [0] });
    await warmSpares(stage, OPTIONS);
    const { locker, links } = stage.client(OPTIONS);
    links[0]?.setDelay({ toMs: [10, 10], backMs: [10, 10] });
    const refused = locker.acquire("job", { waitMs: 0 }).catch((error: unknown) => error);
    await stage.time.advance(5);
    links[1]?.kill();

    const message: unknown = expect.stringContaining("b2 must respond at least once");
    expect(await stage.wait(refused)).toMatchObject({ attempts: 2, message });
  });
});

test("a client that still lists a dead server after its replacement is warned, although the counts match", async () => {
  const stage = createForgetfulStage(4);
  await startedClient(stage, { ...OPTIONS, of: [0, 1, 2] });
  await stage.wait(
    stage.client({ ...OPTIONS, of: [0, 1, 3] }).locker.admin.changeServers({ othersAreStopped: true }),
  );
  const client = stage.client({ ...OPTIONS, of: [0, 1, 2] });
  client.links[2]?.kill();
  await stage.wait(client.locker.acquire("job"));
  expect(warningsOf(client)).toEqual([expect.stringContaining("b3 is not a known member")]);
});
