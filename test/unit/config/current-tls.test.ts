import { copyFileSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { currentTls, withTls } from "../../../src/config/current-tls.js";
import { certificate } from "../../support/servers/certificates.js";

const pairOf = (name: string) => ({
  cert: readFileSync(certificate(`${name}.pem`), "utf8"),
  key: readFileSync(certificate(`${name}.key`), "utf8"),
});

test("keeps the previous certificate until an agent has replaced both it and its key", () => {
  const folder = mkdtempSync(join(tmpdir(), "quorum-lock-tls-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const files = { cert: join(folder, "cert"), key: join(folder, "key") };
  const tls = withTls({}, currentTls(pairOf("client"), files));

  const steps = {
    missing: () => undefined,
    empty: () => Object.values(files).forEach((path) => writeFileSync(path, "")),
    "half written": () => copyFileSync(certificate("server.pem"), files.cert),
    mismatched: () => copyFileSync(certificate("client.key"), files.key),
  };
  for (const [state, step] of Object.entries(steps)) {
    step();
    expect({ ...tls }, state).toEqual(pairOf("client"));
  }

  copyFileSync(certificate("server.key"), files.key);
  expect({ ...tls }).toEqual(pairOf("server"));
});
