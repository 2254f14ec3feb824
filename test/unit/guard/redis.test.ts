import { expect, test, vi } from "vitest";
import { redisGuard } from "../../../src/guard/redis.js";

test("doesn't send a guarded script again after an error that leaves its effect unknown", async () => {
  const timeout = new Error("Command timed out");
  const evalsha = vi.fn().mockResolvedValueOnce(["QLOK 1"]).mockRejectedValue(timeout);
  const client = { evalsha, eval: vi.fn() };
  await expect(redisGuard(client).eval({ key: "k", token: 1 }, "return 1")).rejects.toMatchObject({
    code: "OUTCOME_UNKNOWN",
    cause: timeout,
  });
  expect(client.eval).not.toHaveBeenCalled();
});
