import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { KINDS } from "../../../src/config/kinds.js";
import { docsPages, install, root, type Installed } from "./installed.js";

/** Examples with a server run in the tests of their adapter. */
const SERVED = /\b(ioredis|etcd3|memjs|mysql2)\b|"pg"|guard\/postgres/;

/** Its examples need ORMs, and are compiled and run by test/stores/guard/. */
const OF_ORMS = "docs/locking/fencing.md";

/** The fenced blocks of a page in one of these languages, with the line on which each starts. */
function blocks(page: string, languages: readonly string[]): readonly { name: string; code: string }[] {
  const text = readFileSync(join(root, page), "utf8");
  return [...text.matchAll(/^```(\w+)\n([\s\S]*?)^```$/gm)]
    .filter(([, language]) => languages.includes(language ?? ""))
    .map((match) => ({
      name: `${page}:${text.slice(0, match.index).split("\n").length}`,
      code: match[2] ?? "",
    }));
}

function pages(): readonly string[] {
  return ["README.md", "SKILL.md", ...docsPages()];
}

function sources(): readonly string[] {
  return readdirSync(join(root, "src"), { recursive: true, encoding: "utf8" })
    .filter((file) => file.endsWith(".ts"))
    .map((file) => `src/${file}`);
}

/** The examples in the comments of a source file. */
function commentExamples(file: string): readonly { name: string; code: string }[] {
  const text = readFileSync(join(root, file), "utf8");
  return [...text.matchAll(/@example\n +\* ```ts\n([\s\S]*?) +\* ```/g)].map((match) => ({
    name: `${file}:${text.slice(0, match.index).split("\n").length}`,
    code: (match[1] ?? "").replaceAll(/^ +\* ?/gm, ""),
  }));
}

describe("examples", () => {
  let project: Installed;
  beforeAll(async () => {
    project = await install([
      "typescript",
      "@types/node",
      "undici-types",
      "ioredis",
      "redis",
      "@redis/bloom",
      "@redis/client",
      "@redis/json",
      "@redis/search",
      "@redis/time-series",
      "etcd3",
      "memjs",
      "pino",
      "@types/memjs",
      "pg",
      "@types/pg",
      "mysql2",
      "libsql",
      "mongodb",
      "@aws-sdk/client-dynamodb",
      "node-zookeeper-client",
      "@types/node-zookeeper-client",
      "bullmq",
      "knex",
      "@types/express",
      "fastify",
      "croner",
      "@nestjs/common",
      "@nestjs/schedule",
      "@opentelemetry/api",
    ]);
  });
  afterAll(() => project.remove());

  const embedded = pages().flatMap((page) => blocks(page, ["js"]).filter(({ code }) => !SERVED.test(code)));
  const compiled = pages().filter((page) => page !== OF_ORMS);
  const typed = [...compiled.flatMap((page) => blocks(page, ["ts"])), ...sources().flatMap(commentExamples)];

  test("are found where they are expected", () => {
    expect(embedded.length).toBeGreaterThanOrEqual(1);
    expect(typed.length).toBeGreaterThanOrEqual(6);
  });

  test("that this file skips belong to pages which a test of their own reads", () => {
    const here = new Set([...embedded, ...typed].map(({ name }) => name));
    const others = pages().filter((page) =>
      blocks(page, ["js", "mjs", "ts", "typescript"]).some(({ name }) => !here.has(name)),
    );
    const tests = readdirSync(join(root, "test"), { recursive: true, encoding: "utf8" })
      .filter((file) => file.endsWith(".test.ts") && !NAMES_ALL_PAGES.includes(file))
      .map((file) => readFileSync(join(root, "test", file), "utf8"));
    // The migration guide's examples need our peers, which are installed with the benchmarks.
    tests.push(readFileSync(join(root, "bench/peers/migration.test.ts"), "utf8"));
    // test/stores/every/example.ts reads the pages of all servers.
    const ofStores = KINDS.map(({ kind }) => `docs/backends/${kind}.md`);
    const unread = others.filter((page) => !tests.some((text) => text.includes(page)));
    // The API report is generated from declarations that have already compiled.
    const exempt = [...ofStores, "docs/internals/api.md"];
    expect(unread.filter((page) => !exempt.includes(page))).toEqual([]);
  });

  test.each(embedded)("$name runs as it stands", async ({ code }) => {
    await project.write("example.mjs", code);
    expect(await project.run(process.execPath, ["example.mjs"])).not.toBe("");
  });

  test("in TypeScript compile, each as a module of its own", async () => {
    const files = await Promise.all(
      typed.map(async ({ name, code }, i) => {
        const file = `example-${i}.mts`;
        await project.write(file, `// ${name}\n${code}\nexport {};\n`);
        return file;
      }),
    );
    await project.tsc([
      "--module",
      "nodenext",
      "--target",
      "es2023",
      "--strict",
      "--experimentalDecorators",
      "--noEmit",
      "--types",
      "node",
      ...files,
    ]);
  });
});

const NAMES_ALL_PAGES = ["docs/package/examples.test.ts", "docs/user-pages.test.ts"];
