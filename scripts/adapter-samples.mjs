/**
 * Creates one backend per adapter, with a client that never connects, so that the docs can list their
 * capabilities. The adapters are package.json's entry points under dist/lib/backends/.
 */
import { readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { memory } from "../dist/backends/memory.js";
import { noop } from "../dist/backends/noop.js";
import { loadConfig } from "../dist/config/index.js";

const MADE = { memory: memory(), noop: noop({ quiet: true }) };
const FILE = join(tmpdir(), `quorum-lock-sample-${process.pid}.db`);
/** The other adapters only need a host. */
const URLS = {
  mysql: "mysql://127.0.0.1:1/locks",
  postgres: "postgres://127.0.0.1:1/locks",
  sqlite: `sqlite:${FILE}`,
};

/** The names of all adapters of the package, in the order of package.json. */
export function adapterNames() {
  const { exports } = JSON.parse(readFileSync(new URL("../package.json", import.meta.url), "utf8"));
  return Object.values(exports)
    .map((entry) => /^\.\/dist\/lib\/backends\/([\w-]+)\.js$/.exec(entry.default ?? "")?.[1])
    .filter((name) => name !== undefined);
}

/** The declared capabilities as `[{ adapter, variant, capabilities }]`. The variant of the defaults is "". */
export async function adapterCapabilities() {
  const rows = [];
  for (const adapter of adapterNames()) {
    if (adapter in MADE) {
      rows.push({ adapter, variant: "", capabilities: MADE[adapter].capabilities });
      continue;
    }
    const url = URLS[adapter] ?? `${adapter}://127.0.0.1:1`;
    const variants = {
      "": { url },
      ...(adapter === "redis" && { "`durable: true`": { url, durable: true } }),
    };
    for (const [variant, backend] of Object.entries(variants)) {
      const { options, close } = await loadConfig({ file: false, env: {}, backends: [backend] });
      rows.push({ adapter, variant, capabilities: options.backends[0].capabilities });
      await close();
    }
  }
  rmSync(FILE, { force: true });
  return rows;
}
