/** Every kind of lock works on every store. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { fileURLToPath } from "node:url";
import { afterAll, beforeAll, describe, test } from "vitest";
import { loadConfig } from "../../../src/config/index.js";
import { createLocker } from "../../../src/index.js";
import { initServers } from "../../support/init-servers.js";
import { detachCases } from "./every/detach.cases.js";
import { killedHolderCases } from "./every/killed-holder.cases.js";
import { readCases } from "./every/read.cases.js";
import type { Holder, Hosts, RecipeCase } from "./every/recipe-case.js";
import { runRecordCases } from "./every/run-record.cases.js";
import { severalKeysCases } from "./every/several-keys.cases.js";
import { sharingCases } from "./every/sharing.cases.js";
import {
  allStores,
  chosenStores,
  describeStore,
  start,
  type Running,
  type StoreOfKind,
} from "./every/store.js";

const CASES: readonly RecipeCase[] = [
  ...severalKeysCases,
  ...sharingCases,
  ...killedHolderCases,
  ...detachCases,
  ...readCases,
  ...runRecordCases,
];

const HOLDING = fileURLToPath(new URL("every/holding.mjs", import.meta.url));

function itRunsRecipes(store: StoreOfKind): void {
  itRunsRecipesOn(Array.from({ length: store.kind === "redis" ? 3 : 1 }, () => store));
}

function itRunsRecipesOn(quorum: readonly StoreOfKind[]): void {
  let servers: readonly Running[] = [];
  beforeAll(async () => {
    servers = await Promise.all(quorum.map((store) => start(store)));
    await initServers(servers);
  });
  afterAll(() => Promise.all(servers.map((server) => server.stop())));
  for (const [i, { name, run }] of CASES.entries()) {
    test(name, async () => {
      const urls = servers.map(({ url }) => url);
      const { hosts, close } = open(urls, `case-${i}:`);
      try {
        await run(hosts);
      } finally {
        await close();
      }
    });
  }
}

function open(urls: readonly string[], prefix: string): { hosts: Hosts; close: () => Promise<void> } {
  const closing: (() => Promise<void>)[] = [];
  const hosts: Hosts = {
    prefix,
    async locker(options) {
      const config = await loadConfig({ file: false, env: {}, backends: urls });
      const locker = createLocker({ ...config.options, waitMs: 60_000, ...options });
      closing.push(async () => {
        await locker.close();
        await config.close();
      });
      return locker;
    },
    async holder() {
      const holder = await startHolder([prefix, ...urls]);
      closing.push(() => holder.kill());
      return holder;
    },
  };
  return { hosts, close: async () => void (await Promise.all(closing.map((each) => each()))) };
}

async function startHolder(args: readonly string[]): Promise<Holder> {
  const child = spawn(process.execPath, [HOLDING, ...args], { stdio: ["ignore", "pipe", "inherit"] });
  const ended = once(child, "exit");
  const early = ended.then(() => Promise.reject(new Error("the holder has ended")));
  const kill = async (): Promise<void> => {
    child.kill("SIGKILL");
    await ended;
  };
  early.catch(() => undefined);
  await Promise.race([once(child.stdout, "data"), early]);
  return { kill };
}

for (const store of await chosenStores()) {
  await describeStore(store, "recipes", () => itRunsRecipes(store));
}

const stores = await allStores();
const mixed = ["redis", "postgres", "sqlite"].flatMap(
  (name) => stores.find(({ kind }) => kind === name) ?? [],
);
describe("a mixed quorum: recipes", () => itRunsRecipesOn(mixed));
