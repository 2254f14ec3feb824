import { expect, test } from "vitest";
import { createLocalMetadata } from "../../../../src/backends/shared/local-metadata.js";
import { formatMetadata, parseMetadata, type Metadata } from "../../../../src/core/protocol/metadata.js";
import { ANY_DEPLOYMENT } from "../../core/locker/stage.js";

test("keeps any change but a quarantine, which other processes couldn't see", async () => {
  const local = createLocalMetadata(ANY_DEPLOYMENT, { name: "db", durable: true, id: "1" });
  const metadata = parseMetadata(local.text()) as Metadata;

  const changed = formatMetadata({ ...metadata, ballot: 1n });
  expect(await local.swap(changed)).toBe("written");
  await expect(local.swap(formatMetadata({ ...metadata, quarantinedUntil: 5 }))).rejects.toMatchObject({
    code: "BACKEND_UNSUPPORTED",
  });
  expect(local.text()).toBe(changed);
});
