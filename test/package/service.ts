/** A service that imports every entry point of the package. Of the optional clients it needs only ioredis. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { root } from "./installed.js";

const { exports: entries } = JSON.parse(readFileSync(join(root, "package.json"), "utf8")) as {
  exports: Record<string, unknown>;
};
const names = Object.keys(entries)
  .filter((entry) => entry !== "./package.json")
  .map((entry) => entry.replace(/^\./, "quorum-lock"));

const ONLY_TYPES = ["quorum-lock/admin"];
const withValues = names.flatMap((name, i) => (ONLY_TYPES.includes(name) ? [] : `entry${i}`));

/** JavaScript and strict TypeScript at the same time. */
export const SERVICE: string = `
${names.map((name, i) => `import * as entry${i} from "${name}";`).join("\n")}
import { createLocker } from "quorum-lock";
import { loadConfig } from "quorum-lock/config";
import { memory } from "quorum-lock/memory";

export async function main() {
  const locker = createLocker({ backends: [memory(), memory(), memory()] });
  const key = await locker.withLock("nightly", (lease) => lease.key);
  await locker.close();
  const fromFile = await loadConfig({ file: "locks.yaml", env: {} });
  await fromFile.close();
  const kind = async (url = "") => {
    const config = await loadConfig({ file: false, env: {}, backends: [url] });
    await config.close();
    return config.options.backends[0]?.kind;
  };
  const missing = await kind("postgres://127.0.0.1/locks").catch((error) => error.code);
  const entries = [${withValues.join(", ")}];
  const empty = entries.filter((entry) => Object.keys(entry).length === 0).length;
  return [key, fromFile.options.ttlMs, await kind("redis://127.0.0.1:1"), missing, empty].join(" ");
}
`;
/** The service reads this from locks.yaml. */
export const CONFIG = 'ttl: 7s\nbackends: ["memory:"]';
/** What it prints. */
export const SAID = "nightly 7000 redis MISSING_PACKAGE 0";
export const START = "void main().then(console.log);";

/** The same with `require`. */
export const REQUIRING: string = SERVICE.replaceAll(
  /^import (?:\* as )?(.+) from (.+);$/gm,
  "const $1 = require($2);",
).replace("export ", "");
