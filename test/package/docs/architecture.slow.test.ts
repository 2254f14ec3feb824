/** Rules for all of src/. The linter checks the imports, with `scripts/import-rules.mjs`. */
import { execFileSync } from "node:child_process";
import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, posix } from "node:path";
import { fileURLToPath } from "node:url";
import { afterAll, describe, expect, test } from "vitest";

const ROOT = fileURLToPath(new URL("../../..", import.meta.url));
const SRC = join(ROOT, "src");

/** Each file's path from src/ without its extension, and its text without comments. */
const sources = readdirSync(SRC, { recursive: true, encoding: "utf8" })
  .filter((name) => name.endsWith(".ts"))
  .map((name) => ({
    path: name.replace(/\.ts$/, "").replaceAll("\\", "/"),
    code: readFileSync(join(SRC, name), "utf8")
      .replace(/\/\*[\s\S]*?\*\//g, "")
      .replace(/(^|\s)\/\/.*$/gm, "$1"),
  }));

describe("the rules of style that can be read off the text", () => {
  test("no bare Error is thrown", () => {
    const wrong = sources.filter(({ code }) => /\b(throw|reject\()\s*new (Type|Range)?Error\(/.test(code));
    expect(wrong.map(({ path }) => path)).toEqual([]);
  });

  test("one file of the locker touches the process's clocks, timers and randomness", () => {
    const impure =
      /\b(Date\.now|new Date\(\)|Math\.random|setTimeout|setInterval|performance\.now|node:crypto|node:os)\b/;
    const wrong = sources.filter(({ path, code }) => path.startsWith("core/locker/") && impure.test(code));
    // A hash needs no randomness.
    expect(wrong.map(({ path }) => path).sort()).toEqual([
      "core/locker/short-hash",
      "core/locker/time/system",
    ]);
  });

  test("no library code makes signals of the kind that stays in memory; see linkSignals() in locker/time/interruption.ts", () => {
    const wrong = sources.filter(
      ({ path, code }) => !path.startsWith("operator/cli/") && code.includes("AbortSignal.any("),
    );
    expect(wrong.map(({ path }) => path)).toEqual([]);
  });
});

// The context creates the locker's parts, and each part names its type. The linter can't allow just that.
test("the locker's imports have no cycle, not even of types, except through the context", () => {
  const importsOf = ({ path, code }: (typeof sources)[number]): string[] =>
    [...code.matchAll(/from "(\.[^"]+)\.js"/g)].map(([, to = ""]) => posix.join(posix.dirname(path), to));
  const left = new Map(
    sources
      .filter(({ path }) => path.startsWith("core/locker/") && path !== "core/locker/context")
      .map((source) => [source.path, importsOf(source)]),
  );

  expect(left.get("core/locker/wait/acquire")).toContain("core/locker/wait/next-step");

  // Without a cycle, there is always a file that imports none of the others.
  for (let before = Infinity; left.size < before;) {
    before = left.size;
    for (const [path, imports] of left) if (!imports.some((each) => left.has(each))) left.delete(path);
  }
  expect([...left.keys()]).toEqual([]);
});

test("every option of the package may be undefined", () => {
  // Options of functions that only this package calls.
  const inside = /^backends\/(shared|connection)\/|^core\/(store|session|batching|locker)\/|^operator\/cli\//;
  const strict = sources
    .filter(({ path }) => !inside.test(path))
    .flatMap(({ path, code }) => {
      const options = [
        ...code.matchAll(/^export interface \w*(?:Options|Input|Write)\b.*\{\n([\s\S]*?)^\}/gm),
      ];
      const optional = options.flatMap(([, body = ""]) => body.match(/^  readonly \w+\?: .*$/gm) ?? []);
      return optional
        .filter((line) => !line.endsWith("| undefined;"))
        .map((line) => `${path}: ${line.trim()}`);
    });
  expect(strict).toEqual([]);
});

describe("importing the package", () => {
  // In a place without node_modules every import of a package fails.
  const alone = mkdtempSync(join(tmpdir(), "quorum-lock-alone-"));
  cpSync(join(ROOT, "dist"), join(alone, "dist"), { recursive: true });
  writeFileSync(join(alone, "package.json"), '{ "type": "module" }');
  afterAll(() => rmSync(alone, { recursive: true, force: true }));

  test.each([
    "index.js",
    "backends/redis.js",
    "backends/postgres.js",
    "backends/mysql.js",
    "backends/sqlite.js",
    "backends/consul.js",
    "backends/zookeeper.js",
    "backends/mongodb.js",
    "backends/memory.js",
    "backends/noop.js",
    "adapter.js",
    "integrations/prometheus.js",
    "operator/dashboard/index.js",
    "testing/index.js",
    "config/index.js",
  ])("loads no client: dist/%s", (entry) => {
    const script = `await import("./dist/${entry}"); process.stdout.write("loaded");`;
    const options = { cwd: alone, encoding: "utf8" } as const;
    expect(execFileSync(process.execPath, ["--input-type=module", "-e", script], options)).toBe("loaded");
  });
});
