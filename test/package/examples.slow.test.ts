/** Every example compiles against the package: in examples/, on the pages, and in the docstrings. */
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { docsPages, install, root, type Installed } from "./installed.js";

/** A listing of a file in examples/, which is compiled as part of that folder. */
const INCLUDED = /<!-- include: .*?<!-- end -->/gs;

interface Snippet {
  /** Its file and line. */
  readonly name: string;
  readonly code: string;
}

function blocks(page: string, language: string): readonly Snippet[] {
  const text = readFileSync(join(root, page), "utf8").replaceAll(INCLUDED, (listing) =>
    listing.replaceAll(/./g, ""),
  );
  return [...text.matchAll(/^```(\w+)\n([\s\S]*?)^```$/gm)]
    .filter((match) => match[1] === language)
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
function commentExamples(file: string): readonly Snippet[] {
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

  /** Compiles each snippet as a module of its own, with the settings of examples/. */
  async function compile(snippets: readonly Snippet[], extension: string, options: object): Promise<string> {
    const files = snippets.map(({ name }) => `${name.replaceAll(/\W/g, "-")}.${extension}`);
    for (const [i, file] of files.entries()) await project.write(file, `${snippets[i]?.code}\nexport {};\n`);

    const compilerOptions = { ...options, skipLibCheck: false };
    const config = { extends: "./node_modules/quorum-lock/examples/tsconfig.json", compilerOptions, files };
    await project.write("tsconfig.json", JSON.stringify(config));
    return project.tsc([]);
  }

  test("in examples/ compile", async () => {
    expect(await project.tsc(["--project", join(root, "examples")])).toBe("");
  });

  test("in TypeScript compile, on the pages and in the docstrings", async () => {
    const onPages = pages().flatMap((page) => blocks(page, "ts"));
    const inDocstrings = sources().flatMap(commentExamples);
    expect(Math.min(onPages.length, inDocstrings.length)).toBeGreaterThan(0);
    expect(await compile([...onPages, ...inDocstrings], "mts", {})).toBe("");
  });

  test("in JavaScript compile", async () => {
    const snippets = pages().flatMap((page) => blocks(page, "js"));
    expect(snippets).not.toEqual([]);
    expect(await compile(snippets, "mjs", { allowJs: true, checkJs: true, strict: false })).toBe("");
  });
});
