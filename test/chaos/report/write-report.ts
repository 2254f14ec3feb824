/** `npm run fault-report`: runs every setup and the control, and writes the page. */
import { execFileSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { parseOptions, type ChaosOptions } from "../options.js";
import { bringPorcupine } from "../porcupine.js";
import { runRounds } from "../run-rounds.js";
import { redlockVersion, runControl } from "./control.js";
import { hasPassed, reportPage, type SetupResult } from "./page.js";

const PAGE = "docs/internals/fault-report.md";
const CONTROL_RESTARTS = 3;

const mixedFaultsOn = (kinds: string, backends: number): string =>
  `--kinds ${kinds} --backends ${backends} --phase kills --phase mixed --minutes 0.7`;

/** Each with its options for `npm run chaos`. */
const SETUPS: Readonly<Record<string, string>> = {
  "3 Redis": "--backends 3 --phase kills --phase freezes --phase network --phase clients --minutes 1.2",
  "5 Redis": mixedFaultsOn("redis", 5),
  "3 Redis with snapshots": mixedFaultsOn("redis-stock", 3),
  "3 durable Redis": mixedFaultsOn("redis-durable", 3),
  "3 memcached": mixedFaultsOn("memcached", 3),
  "1 PostgreSQL": mixedFaultsOn("postgres", 1),
  "1 MariaDB": mixedFaultsOn("mysql", 1),
  "1 MongoDB": mixedFaultsOn("mongodb", 1),
  "1 etcd": mixedFaultsOn("etcd", 1),
  "1 ZooKeeper": mixedFaultsOn("zookeeper", 1),
  "1 Consul": mixedFaultsOn("consul", 1),
  "Redis, etcd and memcached": mixedFaultsOn("redis,etcd,memcached", 3),
  "Redis, PostgreSQL and etcd": mixedFaultsOn("redis,postgres,etcd", 3),
  "3 Redis with wrong clocks": "--backends 3 --phase server-clocks --minutes 0.5",
};

/** Resolves to true if every setup has passed, and the checkers have caught the control. */
export async function writeReport(stopped: AbortSignal): Promise<boolean> {
  const porcupine = await bringPorcupine();
  if ("missing" in porcupine) throw new Error(`the report needs Go. ${porcupine.missing}`);

  const control = { restarts: CONTROL_RESTARTS, porcupine };
  console.log("The control");
  const redlock = await runControl("redlock", control);
  const ours = await runControl("quorum-lock", control);

  const setups: SetupResult[] = [];
  for (const [name, words] of Object.entries(SETUPS)) {
    if (stopped.aborted) break;
    console.log(`\n${name}`);
    const options = parseOptions(words.split(" ")) as ChaosOptions;
    // A missing server shouldn't cost the results of the other setups. The page says that it didn't run.
    const verdict = await runRounds(options, stopped).catch((error: unknown) => {
      console.error(error);
      return undefined;
    });
    setups.push({ name, words: `${words} --seed ${options.seed}`, verdict });
  }
  if (stopped.aborted) throw new Error(`interrupted, so ${PAGE} is unchanged`);

  const report = { setups, redlock, ours, redlockVersion: redlockVersion() };
  writeFileSync(PAGE, reportPage(report));
  execFileSync("npx", ["oxfmt", PAGE]);
  console.log(`\nWrote ${PAGE}: ${hasPassed(report) ? "passed" : "FAILED"}`);
  return hasPassed(report);
}
