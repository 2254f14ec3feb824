/**
 * Locks under Vitest's fake timers. `test/package/projects/projects.nightly.test.ts` does the same with
 * Jest's.
 */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import Database from "libsql";
import { describe, expect, onTestFinished, test, vi } from "vitest";

const BACKENDS = {
  memory: async () => (await import("../../../../src/backends/memory.js")).memory(),
  async sqlite() {
    const folder = mkdtempSync(join(tmpdir(), "quorum-lock-"));
    onTestFinished(() => rmSync(folder, { recursive: true }));
    return (await import("../../../../src/backends/sqlite.js")).sqlite(
      new Database(join(folder, "locks.db")),
    );
  },
};

describe.each(["before", "after"])("with fake timers installed %s the import", (when) => {
  test.each(Object.entries(BACKENDS))(
    "a lock on %s keeps one holder, and a wait ends",
    { timeout: 60_000 },
    async (_, backend) => {
      onTestFinished(() => void vi.useRealTimers());
      vi.resetModules();
      if (when === "before") vi.useFakeTimers();
      const { createLocker } = await import("../../../../src/index.js");
      const locker = createLocker({ backends: [await backend()] });
      if (when === "after") vi.useFakeTimers();

      const lease = await locker.acquire("import");
      vi.advanceTimersByTime(60_000);
      await expect(locker.acquire("import", { waitMs: 30 })).rejects.toMatchObject({ code: "LOCK_HELD" });
      lease.assertHeld();
      await lease.release();
      await locker.close();
    },
  );
});
