import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { withCurrentPassword } from "../../../src/config/password-file.js";

test("keeps the last password while its file is empty or missing", () => {
  const folder = mkdtempSync(join(tmpdir(), "quorum-lock-password-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const file = join(folder, "password");
  const fields = withCurrentPassword({ password: "first" }, file);

  const steps = [() => writeFileSync(file, "second\r\n"), () => writeFileSync(file, ""), () => rmSync(file)];
  for (const step of steps) {
    step();
    expect(fields.password).toBe("second");
  }
});
