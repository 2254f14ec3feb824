import { expect, test, vi } from "vitest";
import { PendingPurge } from "../../../../src/backends/shared/pending-purge.js";

test("a purge that hangs doesn't keep its store open", async () => {
  const pending = new PendingPurge("a");
  const close = vi.fn(async () => undefined);
  void pending.track(new Promise(() => undefined));

  const closing = pending.closeAfter(close);
  expect(close).not.toHaveBeenCalled();
  await closing;
  expect(close).toHaveBeenCalledOnce();
});

test("a purge that fails reports that to its caller, and not to the one who closes", async () => {
  const pending = new PendingPurge("a");
  await expect(pending.track(Promise.reject(new Error("busy")))).rejects.toThrow("busy");
  await expect(pending.closeAfter(async () => undefined)).resolves.toBeUndefined();
});
