/** What a server that uses the HTTP guard responds, whatever its framework. */
import { expect, test } from "vitest";
import {
  fencingHeaders,
  leaseFromHeaders,
  type CheckedLease,
  type RequestHeaders,
} from "../../../src/guard/http.js";
import { memoryGuard } from "../../../src/guard/memory.js";
import { ODD_KEYS } from "./holders.js";

type Send = (headers: Record<string, string> | [string, string][]) => Promise<Response>;
/** The server responds with the result of `write`, or with the problem for its error. */
export type Serve = (write: (headers: RequestHeaders) => CheckedLease) => Promise<Send>;

export function testGuardedServer(serve: Serve): void {
  async function start() {
    const guard = memoryGuard();
    const send = await serve((headers) => {
      const lease = leaseFromHeaders(headers);
      guard.check(lease);
      return lease;
    });
    return async (headers: Parameters<Send>[0]): Promise<unknown> => {
      const response = await send(headers);
      return [response.status, await response.json()];
    };
  }

  test("every key and token arrives unchanged", async () => {
    const send = await start();
    for (const lease of ODD_KEYS.map((key, i) => ({ key, token: 2 ** 53 - 2 - i })))
      expect(await send(fencingHeaders(lease))).toEqual([200, lease]);
  });

  test("a stale holder gets 412", async () => {
    const send = await start();
    await send(fencingHeaders({ key: "k", token: 34 }));
    expect(await send(fencingHeaders({ key: "k", token: 33 }))).toMatchObject([
      412,
      { code: "STALE_TOKEN", key: "k", token: "33", highest: "34" },
    ]);
  });

  test.for<[Record<string, string>, string]>([
    [{}, "Fencing-Key"],
    [{ "Fencing-Token": "1" }, "Fencing-Key"],
    [{ "Fencing-Key": "k" }, "Fencing-Token"],
  ])("a request with only %j gets 428", async ([headers, missing]) => {
    const detail = expect.stringContaining(`${missing} is missing`) as string;
    expect(await (await start())(headers)).toMatchObject([428, { code: "INVALID_HEADERS", detail }]);
  });

  test.for([
    ...["", "-1", "1.0", "01", "0x10", "9007199254740993"].map((token) => [["k"], [token]]),
    ...["", "%", "%ff", "a b", "x".repeat(513)].map((key) => [[key], ["1"]]),
    [["k"], ["1", "2"]],
    [["k", "l"], ["1"]],
  ])("the keys %j with the tokens %j get 400", async ([keys = [], tokens = []]) => {
    const headers = [
      ...keys.map((key): [string, string] => ["Fencing-Key", key]),
      ...tokens.map((token): [string, string] => ["Fencing-Token", token]),
    ];
    expect(await (await start())(headers)).toMatchObject([400, { code: "INVALID_HEADERS" }]);
  });
}
