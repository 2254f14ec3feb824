/** Every error about the membership names a remedy, and following that remedy leads to a lock. */
import { expect, test } from "vitest";
import { QuarantinedError } from "../../../../../src/index.js";
import { diagnose, findingsOf } from "../../../../../src/operator/diagnosis/diagnose.js";
import { ANY_DEPLOYMENT, createStage, type Client, type Stage } from "../stage.js";

const QUICK = { maxValidityMs: 2_000, clockSkewMs: 0, waitMs: 10_000 } as const;
const UNGUARDED = { ...QUICK, restartGuard: "off" } as const;

interface AcquireFailure {
  readonly name: string;
  /** Resolves to the client that is refused. */
  readonly arrange: (stage: Stage) => Promise<Client>;
  /** The operation that is refused. Default: acquiring a lock. */
  readonly call?: (client: Client) => Promise<unknown>;
  readonly says: string;
  /** Resolves to the client that gets a lock. */
  readonly follow: (stage: Stage, refused: Client) => Promise<Client>;
}

/** A client of these backends that has already had a lock. */
async function used(stage: Stage, of: readonly number[], options = QUICK): Promise<Client> {
  const client = stage.client({ ...options, of });
  await stage.wait(client.locker.withLock("warm", () => undefined));
  return client;
}

/** There are three members. The last one is dead, and the others have lost their data. */
async function forgottenByTwo(stage: Stage): Promise<Client> {
  await used(stage, [0, 1, 2]);
  for (const i of [0, 1]) stage.memoryBackends[i]?.restart("lost");
  const client = stage.client(QUICK);
  client.links[2]?.kill();
  return client;
}

/** A bootstrap that reached one server of three. */
async function cutOff(stage: Stage): Promise<Client> {
  const starting = stage.client({ ...QUICK, waitMs: 500 });
  for (const link of starting.links.slice(1)) link.setDelay({ toMs: [20, 20], backMs: [1, 1] });
  const first = starting.locker.acquire("warm").catch(() => undefined);
  while (starting.events("backendBootstrapped").length === 0) await stage.time.advance(1);
  for (const link of starting.links) link.kill();
  await stage.wait(first);
  return stage.client({ ...QUICK, of: [0] });
}

/** The first server was bootstrapped alone after a restart, and then the last one died. */
async function triedAlone(stage: Stage): Promise<Client> {
  await used(stage, [0, 1, 2]);
  stage.memoryBackends[0]?.restart("lost");
  await used(stage, [0]);
  const client = stage.client(QUICK);
  client.links[2]?.kill();
  return client;
}

async function quarantine(stage: Stage, client: Client, name: string): Promise<Client> {
  await stage.wait(client.locker.admin.quarantine(name));
  return client;
}

async function init(stage: Stage, client: Client): Promise<Client> {
  await stage.wait(client.locker.admin.bootstrap({ force: true }));
  return client;
}

const REFUSALS: readonly AcquireFailure[] = [
  {
    name: "a stale endpoint list",
    arrange: async (stage) => {
      await used(stage, [0, 1, 2]);
      return stage.client({ ...QUICK, of: [0] });
    },
    says: "too few for a quorum: add the others",
    follow: (stage) => Promise.resolve(stage.client(QUICK)),
  },
  {
    name: "a list that was shortened in an outage",
    arrange: async (stage) => {
      await used(stage, [0, 1, 2]);
      return stage.client({ ...QUICK, of: [0] });
    },
    says: "If they are permanently gone, run quorum-lock change-servers",
    follow: async (stage, refused) => {
      await stage.wait(refused.locker.admin.changeServers({ othersAreStopped: true }));
      return refused;
    },
  },
  {
    name: "a stale endpoint list with a dead server that was replaced",
    arrange: async (stage) => {
      await used(stage, [0, 1]);
      await stage.wait(
        stage.client({ ...QUICK, of: [1, 2] }).locker.admin.changeServers({ othersAreStopped: true }),
      );
      const client = stage.client({ ...QUICK, of: [0, 1], waitMs: 1_000 });
      client.links[0]?.kill();
      return client;
    },
    says: "the membership now has 2 backends and this client lists 1 of them",
    follow: (stage) => Promise.resolve(stage.client({ ...QUICK, of: [1, 2] })),
  },
  {
    name: "a new server that is not up",
    arrange: async (stage) => {
      await used(stage, [0, 1]);
      const client = stage.client({ ...QUICK, waitMs: 1_000 });
      client.links[2]?.kill();
      return client;
    },
    says: "b3 must respond at least once",
    follow: (_, refused) => {
      refused.links[2]?.revive();
      return Promise.resolve(refused);
    },
  },
  {
    name: "a change beside a new server that never came up",
    arrange: async (stage) => {
      await used(stage, [0, 1]);
      const client = stage.client(QUICK);
      client.links[2]?.kill();
      return client;
    },
    call: ({ locker }) => locker.admin.changeServers({ without: ["b3"], othersAreStopped: true }),
    says: "otherwise remove it from the list",
    follow: (stage) => Promise.resolve(stage.client({ ...QUICK, of: [0, 1] })),
  },
  {
    name: "servers that were tried alone",
    arrange: async (stage) => {
      for (const i of [0, 1]) await used(stage, [i]);
      return stage.client(QUICK);
    },
    says: "For each one that was only used for a test, run quorum-lock quarantine",
    follow: (stage, refused) => quarantine(stage, refused, "b2"),
  },
  {
    name: "servers that were tried alone, with the restart guard off",
    arrange: async (stage) => {
      for (const i of [0, 1]) await used(stage, [i], UNGUARDED);
      return stage.client(UNGUARDED);
    },
    says: "only used for a test, stop that test's clients and delete the backend's metadata record",
    follow: (stage, refused) => {
      stage.memoryBackends[1]?.restart("lost");
      return Promise.resolve(refused);
    },
  },
  {
    name: "a server that was tried alone, while another one is dead",
    arrange: triedAlone,
    says: "For each one that was only used for a test, run quorum-lock quarantine",
    follow: (stage, refused) => quarantine(stage, refused, "b1"),
  },
  {
    name: "a change of such servers",
    arrange: triedAlone,
    call: ({ locker }) => locker.admin.changeServers({ without: ["b3"], othersAreStopped: true }),
    says: "For each one that was only used for a test, run quorum-lock quarantine",
    follow: (stage, refused) => quarantine(stage, refused, "b1"),
  },
  {
    name: "a removed server, after the only member has stopped",
    arrange: async (stage) => {
      const { locker } = await used(stage, [0, 1]);
      await stage.wait(locker.admin.changeServers({ without: ["b1"] }));
      return stage.client({ ...QUICK, of: [0] });
    },
    says: "run quorum-lock quarantine on each remaining backend, listing only those backends, and restart the clients",
    follow: async (stage, refused) => {
      await quarantine(stage, refused, "b1");
      return stage.client({ ...QUICK, of: [0] });
    },
  },
  {
    name: "such a removed server, with the restart guard off",
    arrange: async (stage) => {
      const { locker } = await used(stage, [0, 1], UNGUARDED);
      await stage.wait(locker.admin.changeServers({ without: ["b1"] }));
      return stage.client({ ...UNGUARDED, of: [0] });
    },
    says: "stop the clients, delete the metadata record on each remaining backend",
    follow: (stage) => {
      stage.memoryBackends[0]?.restart("lost");
      return Promise.resolve(stage.client({ ...UNGUARDED, of: [0] }));
    },
  },
  {
    name: "a server that restarted empty after the only other member stopped, while lists name a removed one",
    arrange: async (stage) => {
      const { locker } = await used(stage, [0, 1, 2]);
      await stage.wait(locker.admin.changeServers({ without: ["b2"] }));
      stage.memoryBackends[0]?.restart("lost");
      const client = stage.client({ ...QUICK, of: [0, 1] });
      await stage.time.advance(5_000);
      return client;
    },
    says: "run quorum-lock quarantine on each remaining backend, listing only those backends, and restart the clients",
    follow: async (stage, refused) => {
      for (const name of ["b1", "b2"]) await quarantine(stage, refused, name);
      return stage.client({ ...QUICK, of: [0, 1] });
    },
  },
  {
    name: "the only server after it restarted empty, while lists still name its predecessor",
    arrange: async (stage) => {
      const { locker } = await used(stage, [0]);
      await stage.wait(locker.close());
      const client = stage.client({ ...QUICK, of: [0, 1] });
      await stage.wait(client.locker.admin.changeServers({ without: ["b1"] }));
      stage.memoryBackends[1]?.restart("lost");
      return client;
    },
    says: "run quorum-lock init --force",
    follow: init,
  },
  {
    name: "an interrupted bootstrap",
    arrange: cutOff,
    says: "list all of them",
    follow: (stage) => Promise.resolve(stage.client(QUICK)),
  },
  {
    name: "an interrupted bootstrap whose other servers are stopped",
    arrange: cutOff,
    says: "and no running client can reach them, run quorum-lock init --force",
    follow: init,
  },
  {
    name: "servers that lost their data, while the last one is dead",
    arrange: forgottenByTwo,
    says: "run quorum-lock init --force",
    follow: init,
  },
  {
    // The last attempt ends with the fault of the dead server.
    name: "one of two servers that lost its data, while the other is dead",
    arrange: async (stage) => {
      await used(stage, [0, 1]);
      stage.memoryBackends[1]?.restart("lost");
      const client = stage.client({ ...QUICK, of: [0, 1] });
      client.links[0]?.kill();
      return client;
    },
    says: "run quorum-lock init --force",
    follow: async (stage, refused) => {
      const error = await stage.error(refused.locker.admin.bootstrap({ force: true }));
      expect(error.message).toContain("remove permanently stopped ones from the list");
      return stage.client({ ...QUICK, of: [1] });
    },
  },
  {
    name: "a change of servers that lost their data",
    arrange: forgottenByTwo,
    call: ({ locker }) => locker.admin.changeServers({ without: ["b3"], othersAreStopped: true }),
    says: "run quorum-lock init --force with your application's options, and then run this command again",
    follow: async (stage, refused) => {
      await init(stage, refused);
      await stage.wait(refused.locker.admin.changeServers({ without: ["b3"], othersAreStopped: true }));
      return refused;
    },
  },
];

test.each(REFUSALS)("the advice helps: $name", async ({ arrange, call, says, follow }) => {
  const stage = createStage();
  const refused = await arrange(stage);
  const error = await stage.error(call?.(refused) ?? refused.locker.acquire("job"));
  expect(error.message).toContain(says);
  const { locker } = await follow(stage, refused);
  await stage.wait(locker.withLock("job", () => undefined));
});

test("check finds a problem if clients are refused because the servers were bootstrapped separately", async () => {
  const stage = createStage();
  for (const i of [0, 1]) await used(stage, [i]);
  const report = diagnose(
    await stage.wait(stage.client(QUICK).locker.admin.checkHealth()),
    ANY_DEPLOYMENT,
    new Map(),
  );
  expect(findingsOf(report).map(({ finding }) => finding.level)).toContain("problem");
});

test.each([
  [0, 1, 2],
  [2, 1, 0],
  [1, 2, 0],
])(
  "check names the server that other clients have taken, in whatever order the replies arrive: %i %i %i",
  async (...of) => {
    const stage = createStage({ n: 5 });
    await used(stage, [0, 1, 2]);
    stage.memoryBackends[2]?.restart("lost");
    await used(stage, [2, 3, 4]);
    const client = stage.client({ ...QUICK, of });
    for (const [i, link] of client.links.entries()) link.setDelay({ toMs: [i, i], backMs: [0, 0] });
    const check = async (): Promise<readonly (string | undefined)[]> => {
      const { backends } = diagnose(
        await stage.wait(client.locker.admin.checkHealth()),
        ANY_DEPLOYMENT,
        new Map(),
      );
      return backends.flatMap(({ findings }) =>
        findings.flatMap(({ topic, remedy }) => (topic === "state" && remedy) || []),
      );
    };
    expect(await check()).toEqual(["if that was only a test, run quorum-lock quarantine b3"]);
    await quarantine(stage, client, "b3");
    await stage.wait(client.locker.withLock("job", () => undefined));
    await stage.time.advance(5_000);
    expect(await check()).toEqual([]);
  },
);

test("doesn't just blame a restart if a new backend is too slow to be bootstrapped", async () => {
  const stage = createStage({ n: 1 });
  const { locker, links } = stage.client({ ttlMs: 10_000, waitMs: 20_000 });
  links[0]?.setDelay({ toMs: [1_500, 3_000], backMs: [1_500, 3_000] });
  const calls = Array.from({ length: 200 }, (_, i) =>
    locker.acquire(`key ${i}`).catch((error: unknown) => error),
  );
  const quarantined = (await stage.wait(Promise.all(calls))).filter(
    (each) => each instanceof QuarantinedError,
  );
  expect(quarantined[0]?.message).toContain("if these backends are new, they are initialized as soon as");
});

test("doesn't count down to the end of a quarantine while new backends wait for one that is down", async () => {
  const stage = createStage({ n: 3 });
  const { locker, links } = stage.client({ waitMs: 5_000 });
  links[1]?.kill();
  const error = await stage.error(locker.acquire("job"));
  expect(error).toMatchObject({ code: "NO_QUORUM", retryAfterMs: undefined });
  expect(error.message).toContain("locking can't start without b2, because the other backends are empty");
});
