import { spawnSync } from "node:child_process";
import { fileURLToPath } from "node:url";
import { expect, test } from "vitest";

const ROOT = fileURLToPath(new URL("../../..", import.meta.url));

test("noop warns on stderr if nobody listens, unless it is quiet", () => {
  const stderrOf = (options: string): string => {
    const script = `import { createLocker } from "quorum-lock";
      import { noop } from "quorum-lock/noop";
      const locker = createLocker({ backends: [noop(${options})] });
      for (let i = 0; i < 2; i++) await locker.withLock("k", () => undefined);`;
    const args = ["--input-type=module", "-e", script];
    return spawnSync(process.execPath, args, { cwd: ROOT, encoding: "utf8" }).stderr;
  };
  expect(stderrOf("")).toMatch(/^\(node:\d+\) \[NO_LOCKING\] QuorumLockWarning: noop grants every lock/);
  expect(stderrOf("").split("nothing is protected")).toHaveLength(2);
  expect(stderrOf("{ quiet: true }")).toBe("");
});
