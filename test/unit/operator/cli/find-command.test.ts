import { statSync } from "node:fs";
import { expect, test, vi } from "vitest";
import { checkCommand } from "../../../../src/operator/cli/find-command.js";

// Root may enter every folder.
vi.mock("node:fs", { spy: true });

test.each([
  ["backup", "was not found in PATH"],
  ["/private/backup", "is in a folder that this user can't access"],
])("if a folder can't be searched, as after su, the command %s %s", (name, why) => {
  vi.mocked(statSync).mockImplementationOnce(() => {
    throw Object.assign(new Error("permission denied"), { code: "EACCES" });
  });
  expect(() => checkCommand(name, "/private")).toThrow(why);
});
