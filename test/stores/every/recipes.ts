/** Every kind of lock works on every store. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { fileURLToPath } from "node:url";
import { afterAll, beforeAll, test } from "vitest";
import { loadConfig } from "../../../src/config/index.js";
import { createLocker } from "../../../src/index.js";
import { detachCases } from "./detach.cases.js";
import { killedHolderCases } from "./killed-holder.cases.js";
import { readCases } from "./read.cases.js";
import type { Holder, Hosts, RecipeCase } from "./recipe-case.js";
import { severalKeysCases } from "./several-keys.cases.js";
import { sharingCases } from "./sharing.cases.js";
import { start, type Running, type StoreOfKind } from "./store.js";
import { initServers } from "../../tools/init-servers.js";

const CASES: readonly RecipeCase[] = [
  ...severalKeysCases,
  ...sharingCases,
  ...killedHolderCases,
  ...detachCases,
  ...readCases,
];

const HOLDING = fileURLToPath(new URL("holding.mjs", import.meta.url));

export function itRunsRecipes(store: StoreOfKind): void {
  itRunsRecipesOn(Array.from({ length: store.kind === "redis" ? 3 : 1 }, () => store));
}

export function itRunsRecipesOn(quorum: readonly StoreOfKind[]): void {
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
