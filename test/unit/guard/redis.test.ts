import { expect, test, vi } from "vitest";
import { redisGuard, redisMarkKey } from "../../../src/guard/redis.js";
import { fc } from "../../support/fast-check.js";
import { keys, MAX_TOKEN, textsOf, tokens } from "./generators.js";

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

const LEASE = { key: "k", token: 33 };

function serverError(message: string): Error {
  return Object.assign(new Error(message), { name: "ReplyError" });
}

/** A guard whose client gets these replies, one for each script. */
function guardWith(...replies: unknown[]) {
  async function evalsha(): Promise<unknown> {
    const reply = replies.shift();
    if (reply instanceof Error) throw reply;
    return reply;
  }
  return redisGuard({ evalsha, eval: evalsha });
}

test("a stale reply names its key by the position among the sorted keys", async () => {
  const leases = fc.map(keys, tokens, { minKeys: 1, maxKeys: 12, size: "max" });
  await fc.assert(
    fc.asyncProperty(leases, fc.nat(), tokens, async (all, choice, highest) => {
      const index = choice % all.size;
      const key = [...all.keys()].sort()[index] ?? "";
      const outcome = guardWith(serverError(`QLSTALE ${index + 1} ${highest}`)).fenceReads({ tokens: all });
      await expect(outcome).rejects.toMatchObject({ code: "STALE_TOKEN", key, token: all.get(key), highest });
    }),
  );
});

test("only a reply that repeats the lease's token counts as a pass", async () => {
  const confirmations = textsOf("", "3", " ", "33").map((text) => `QLOK ${text}`);
  const replies = fc.oneof(fc.jsonValue(), confirmations, fc.tuple(confirmations, fc.string()));
  await fc.assert(
    fc.asyncProperty(replies, async (reply) => {
      const outcome = await guardWith(reply)
        .get(LEASE, "data")
        .catch(({ code }) => code);
      expect(outcome).toBe(Array.isArray(reply) && reply[0] === "QLOK 33" ? reply[1] : "INVALID_OPTION");
    }),
    { examples: [[["QLOK 33", "value"]], [["QLOK 333", "value"]], ["QLOK 33"], ["QUEUED"]] },
  );
});

test.for([
  ["QLBROKEN 1", "MARK_CORRUPT"],
  [`QLSTALE 1 ${MAX_TOKEN + 1}`, "MARK_CORRUPT"],
  ["QLSPENT nonce", "OUTCOME_UNKNOWN"],
  ["READONLY You can't write against a read only replica.", "OUTCOME_UNKNOWN"],
  ["ERR Error running script: @user_script:1: -OOM command not allowed", "OUTCOME_UNKNOWN"],
  ["CROSSSLOT Keys in request don't hash to the same slot", "INVALID_OPTION"],
  ["ERR no ROOM left, and no QLSTALE 1 34", "ReplyError"],
] as const)("a write that gets the reply %j fails with %s", async ([reply, expected]) => {
  const outcome = guardWith(["QLOK 33"], serverError(reply)).set(LEASE, "data", "v");
  expect(await outcome.catch(({ code, name }) => code ?? name)).toBe(expected);
});

test("a node-redis client gets its keys and arguments by name, and the script's text after NOSCRIPT", async () => {
  const client = {
    isOpen: true,
    evalSha: () => Promise.reject(serverError("NOSCRIPT No matching script")),
    eval: vi.fn(async () => [Buffer.from("QLOK 33"), Buffer.from("value")]),
  };
  expect(await redisGuard(client, { retentionMs: 5_000 }).get(LEASE, "data")).toBe("value");
  expect(client.eval).toHaveBeenCalledExactlyOnceWith(expect.stringContaining("'GET'"), {
    keys: [redisMarkKey("k"), "data"],
    arguments: ["33", "5000"],
  });
});

/** The part of a key that decides its slot, by the Redis Cluster specification. */
function hashedPartOf(key: string): string {
  const start = key.indexOf("{") + 1;
  const end = key.indexOf("}", start);
  return start > 0 && end > start ? key.slice(start, end) : key;
}

test("a mark is in the slot of its lock key's hash tag, or of the whole key", () => {
  fc.assert(
    fc.property(textsOf("a", "b", ":", "{", "}", "{t}"), (key) => {
      const hashed = hashedPartOf(key);
      // No hash tag can contain a closing brace.
      fc.pre(key !== "" && !hashed.includes("}"));
      expect(hashedPartOf(redisMarkKey(key))).toBe(hashed);
      expect(redisMarkKey(key).endsWith(`:${key}`)).toBe(true);
    }),
  );
});
