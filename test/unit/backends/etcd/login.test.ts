import { expect, test, vi } from "vitest";
import type { EtcdLike } from "../../../../src/backends/etcd/client.js";
import { Login } from "../../../../src/backends/etcd/login.js";

const INVALID = new Error("16 UNAUTHENTICATED: etcdserver: invalid auth token");

function setUp() {
  const auth = { username: "app", password: "first" };
  let logins = 0;
  const authenticate = vi.fn<(request: object) => Promise<{ token: string }>>(async () => ({
    token: `token-${++logins}`,
  }));
  const client = { options: { auth }, auth: { authenticate } } as unknown as EtcdLike;
  const login = new Login(client);

  /** The token that a call would carry now. */
  function tokenOf(path = "/etcdserverpb.KV/Txn"): string | undefined {
    const metadata = new Map<string, string>();
    login.authorize({ channel: undefined, methodDefinition: { path }, metadata });
    return metadata.get("token");
  }
  return { auth, authenticate, login, tokenOf, run: <T>(ask: () => Promise<T>) => login.run(client, ask) };
}

test("calls whose token is refused share one new login, with the current password", async () => {
  const { auth, authenticate, tokenOf, run } = setUp();
  await run(async () => undefined);
  auth.password = "second";

  const ask = async () => (tokenOf() === "token-1" ? Promise.reject(INVALID) : tokenOf());
  expect(await Promise.all([run(ask), run(ask)])).toEqual(["token-2", "token-2"]);
  expect(authenticate.mock.calls).toEqual([
    [{ name: "app", password: "first" }],
    [{ name: "app", password: "second" }],
  ]);
});

test("while a token is being renewed, calls carry the old one, and the login carries none", async () => {
  const { authenticate, tokenOf, run } = setUp();
  await run(async () => undefined);
  authenticate.mockImplementationOnce(async () => ({
    token: [tokenOf(), tokenOf("/etcdserverpb.Auth/Authenticate")].join(),
  }));
  expect(await run(async () => (tokenOf() === "token-1" ? Promise.reject(INVALID) : tokenOf()))).toBe(
    "token-1,",
  );
});

test.for([
  { error: INVALID, calls: 2 },
  { error: new Error("14 UNAVAILABLE: Connection dropped"), calls: 1 },
])("a call that keeps failing with $error.message is made $calls times", async ({ error, calls }) => {
  const ask = vi.fn(() => Promise.reject(error));
  await expect(setUp().run(ask)).rejects.toBe(error);
  expect(ask).toHaveBeenCalledTimes(calls);
});

test("a failed login is tried again by the next call", async () => {
  const { authenticate, tokenOf, run } = setUp();
  authenticate.mockRejectedValueOnce(new Error("etcdserver: authentication failed"));
  await expect(run(async () => tokenOf())).rejects.toThrow("authentication failed");
  expect(await run(async () => tokenOf())).toBe("token-1");
});
