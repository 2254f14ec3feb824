/** The package installs without running code, and builds the same from any checkout. */
import { execFileSync } from "node:child_process";
import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { root } from "./installed.js";

const LUA = "src/backends/redis/lua";

// "prepare" only runs for a checkout. projects/install.nightly.test.ts tries both.
test("package.json has no script that a package manager runs when it installs the tarball", () => {
  const { scripts } = JSON.parse(readFileSync(join(root, "package.json"), "utf8")) as { scripts: object };
  const hooks = Object.keys(scripts).filter((name) => /^((pre|post)?install|prepublish)$/.test(name));
  expect(hooks).toEqual([]);
});

test("Lua files with CRLF line endings produce the same Redis scripts", () => {
  const checkout = mkdtempSync(join(tmpdir(), "quorum-lock-crlf-"));
  onTestFinished(() => rmSync(checkout, { recursive: true }));
  for (const path of [LUA, "scripts/embed-lua.mjs"]) {
    cpSync(join(root, path), join(checkout, path), { recursive: true });
  }

  const embedWith = (lineEnding: string): string => {
    const files = readdirSync(join(checkout, LUA), { recursive: true, encoding: "utf8" });
    for (const file of files.filter((name) => name.endsWith(".lua"))) {
      const path = join(checkout, LUA, file);
      writeFileSync(path, readFileSync(path, "utf8").replaceAll(/\r?\n/g, lineEnding));
    }
    execFileSync(process.execPath, [join(checkout, "scripts/embed-lua.mjs")]);
    return readFileSync(join(checkout, `${LUA}.ts`), "utf8");
  };

  const expected = embedWith("\n");
  expect(expected).toContain("redis.call");
  expect(embedWith("\r\n")).toBe(expected);
});
