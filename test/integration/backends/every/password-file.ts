import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect } from "vitest";
import { loadConfig } from "../../../../src/config/index.js";
import type { Backend } from "../../../../src/core/store/backend.js";
import { PASSWORDS, type After } from "./store.js";

/** The backend for a URL, with a `passwordFile` that has the first of the {@link PASSWORDS}. */
export async function withPasswordFile(
  url: string,
  after: After,
): Promise<{ readonly backend: Backend; readonly write: (password: string) => Promise<void> }> {
  const folder = await mkdtemp(join(tmpdir(), "quorum-lock-password-"));
  after(() => rm(folder, { recursive: true }));
  const passwordFile = join(folder, "password");
  const write = (password: string): Promise<void> => writeFile(passwordFile, `${password}\n`);
  await write(PASSWORDS[0] ?? "");

  const config = await loadConfig({ backends: [{ url, passwordFile }], env: {} });
  after(() => config.close());
  return { backend: config.options.backends[0] ?? expect.fail("no backend"), write };
}
