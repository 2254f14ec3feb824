/** How the adapter reaches a Sentinel group: by its URL, and through Sentinels that nobody has listed. */
import { networkInterfaces } from "node:os";
import { inspect } from "node:util";
import { Redis } from "ioredis";
import { expect, onTestFinished, vi } from "vitest";
import { redis } from "../../../../src/backends/redis.js";
import { loadConfig } from "../../../../src/config/index.js";
import { realTime } from "../../../../src/core/runtime/real-time.js";
import type { Backend } from "../../../../src/core/store/backend.js";
import {
  eventualFault,
  eventually,
  expectFault,
  grant,
  putInService,
  starting,
  test as plainTest,
} from "../../../support/kit.js";
import { certificate } from "../../../support/servers/certificates.js";
import { freePort } from "../../../support/servers/free-port.js";
import { describeWithServer } from "../../../support/servers/needs.js";
import { startOneSentinel } from "../../../support/servers/redis-groups.js";
import type { RunningRedis } from "../../../support/servers/redis-server.js";

const test = plainTest.extend<{
  sentinel: typeof startOneSentinel;
  backendAt: (url: string) => Promise<Backend>;
}>({
  sentinel: starting(startOneSentinel),
  backendAt: async ({ after }, use) => {
    await use(async (url) => {
      const config = await loadConfig({ file: false, env: {}, backends: [url] });
      after(() => config.close());
      return config.options.backends[0] ?? expect.fail("no backend");
    });
  },
});

const hasIpv6 = Object.values(networkInterfaces()).some((all) =>
  all?.some(({ address }) => address === "::1"),
);
const [IP, URL_HOST] = hasIpv6 ? ["::1", "[::1]"] : ["127.0.0.1", "127.0.0.1"];

const monitor = ({ port }: RunningRedis): readonly string[] => [`sentinel monitor main 127.0.0.1 ${port} 2`];

/** The server demands a client certificate on this port. */
const tlsOn = (port: number): readonly string[] => [
  hasIpv6 ? "bind 127.0.0.1 ::1" : "bind 127.0.0.1",
  `tls-port ${port}`,
  `tls-cert-file ${certificate("server.pem")}`,
  `tls-key-file ${certificate("server.key")}`,
  `tls-ca-cert-file ${certificate("ca.pem")}`,
];

await describeWithServer("redis-7", "a Sentinel URL", () => {
  test.concurrent("works with TLS, IPv6, a database, and a login each for the Sentinels and the primary", async ({
    server,
    sentinel,
    backendAt,
    session,
  }) => {
    const [primaryPort, sentinelPort] = [await freePort(), await freePort()];
    const primary = await server({
      aclLines: ["user default off", "user locks on >first ~* &* +@all"],
      args: tlsOn(primaryPort).flatMap((line) => `--${line}`.split(" ")),
    });
    const watcher = "user watcher on >second +sentinel|get-master-addr-by-name +sentinel|sentinels";
    await sentinel([...tlsOn(sentinelPort), `sentinel monitor main ${IP} ${primaryPort} 2`, watcher], {
      password: "another",
    });

    const tls = `tls.ca=${certificate("ca.pem")}&tls.cert=${certificate("server.pem")}&tls.key=${certificate("server.key")}`;
    const query = `sentinelUser=watcher&sentinelPassword=second&tls.servername=locks.internal&${tls}`;
    const hosts = `127.0.0.1:1,${URL_HOST}:${sentinelPort}`;
    const opened = session(await backendAt(`rediss+sentinel://locks:first@${hosts}/main/3?${query}`));
    await putInService(opened);
    await grant(opened, "k");
    expect(await primary.cli("INFO", "keyspace")).toMatch(/^# Keyspace\s+db3:\S+\s*$/);
  });

  test.concurrent("with a user who may not list the peers is refused, until it gets the permission that the error names", async ({
    server,
    sentinel,
    backendAt,
    session,
  }) => {
    const user = "user app on >secret +sentinel|get-master-addr-by-name +sentinel|ckquorum";
    const running = await sentinel([...monitor(await server()), user]);
    const url = `redis+sentinel://127.0.0.1:${running.port}/main?sentinelUser=app&sentinelPassword=secret`;
    const opened = session(await backendAt(url));
    const advice = /on every Sentinel, give its user .*\+sentinel\|sentinels/i;
    await eventualFault(() => opened.status(), "BACKEND_NO_PERMISSION", advice);

    await running.cli("ACL", "SETUSER", "app", "+sentinel|sentinels");
    await eventually("connected", () => opened.status());

    await running.cli("ACL", "SETUSER", "app", "-sentinel|sentinels");
    await eventualFault(() => opened.status(), "BACKEND_NO_PERMISSION", advice);
  });

  test.concurrent("has the address of the application's client", async ({ backendAt }) => {
    const client = new Redis({
      sentinels: [{ host: "b" }, { host: "a" }],
      name: "main",
      db: 3,
      lazyConnect: true,
    });
    expect((await backendAt("redis+sentinel://a,b/main/3")).address).toBe(redis(client).address);
    expect((await backendAt("redis+sentinel://a,b/main")).address).not.toBe(redis(client).address);
  });

  test.concurrent("has another name than a second group called main", async ({ backendAt }) => {
    expect((await backendAt("redis+sentinel://a,b/main")).name).toBe("redis:a:26379/main");
  });

  test.concurrent("with a wrong sentinelPassword gets an error that names it, but doesn't show it", async ({
    server,
    sentinel,
    backendAt,
    session,
  }) => {
    const { port } = await sentinel(monitor(await server()), { password: "right" });
    const backend = await backendAt(`redis+sentinel://127.0.0.1:${port}/main?sentinelPassword=hunter2`);
    const opened = session(backend);
    await eventualFault(() => opened.status(), "BACKEND_AUTH", /a Sentinel refused the login/);

    const error: unknown = await opened.status().catch((fault: unknown) => fault);
    expect(inspect(error)).toContain("sentinelPassword");
    expect(inspect([error, backend], { depth: null })).not.toContain("hunter2");
  });
});

await describeWithServer("redis-7", "a Sentinel that isn't listed", () => {
  test.concurrent("is learned when it joins, and takes over when the listed one dies", async ({
    server,
    sentinel,
    session,
  }) => {
    const [primary, promoted] = await Promise.all([server(), server()]);
    const listed = await sentinel(monitor(primary));
    const heardOf = new Set<string>();
    const natMap = (address: string): null => (heardOf.add(address), null);
    const sentinels = [{ host: "127.0.0.1", port: listed.port }];
    const opened = session(redis(new Redis({ sentinels, name: "main", natMap, lazyConnect: true })));
    await eventually("connected", () => opened.status());

    const joined = await sentinel(monitor(primary));
    // A peer is announced, and translated, before the Sentinel has connected to it. Only then is it learned.
    await eventually("the listed one has connected to it", async () => {
      const peers = String(await listed.cli("SENTINEL", "SENTINELS", "main"));
      return peers.includes(String(joined.port)) && !peers.includes("disconnected");
    });
    // The first poll may have been under way already.
    for (let poll = 0; poll < 2; poll++) {
      heardOf.clear();
      await eventually("a poll reports it", async () => heardOf.has(`127.0.0.1:${joined.port}`));
    }

    await Promise.all([listed.kill(), primary.kill()]);
    await joined.cli("SENTINEL", "REMOVE", "main");
    await joined.cli("SENTINEL", "MONITOR", "main", "127.0.0.1", promoted.port, 2);
    await eventually("connected again", () => opened.status());

    opened.watch?.(() => undefined);
    await eventually("the new connection for wake-ups finds it too", async () =>
      String(await promoted.cli("PUBSUB", "CHANNELS")).includes("ql:i:"),
    );
  });
});

await describeWithServer("redis-7", "a scripted Sentinel", () => {
  const call = Reflect.get(Redis.prototype, "call") as (...args: unknown[]) => Promise<unknown>;

  /** Makes every server act as a Sentinel that names `primary`. */
  function script(primary: RunningRedis) {
    const ask = vi.fn(async (): Promise<unknown> => ["127.0.0.1", primary.port]);
    const peers = vi.fn(async (): Promise<unknown> => []);
    const spy = vi.spyOn(Redis.prototype, "call").mockImplementation(function (
      this: Redis,
      ...args: unknown[]
    ) {
      if (args[0] !== "SENTINEL") return call.apply(this, args);
      return args[1] === "SENTINELS" ? peers() : ask();
    });
    onTestFinished(() => spy.mockRestore());
    return { ask, peers };
  }
  const via = ({ port }: { readonly port: number }, options: object = {}): Backend =>
    redis(new Redis({ sentinels: [{ port }], name: "main", lazyConnect: true, ...options }), {
      durable: true,
    });

  test("fails a request unsent unless it names a primary", async ({ server, session }) => {
    const replica = await server({ args: ["--replicaof", "127.0.0.1", "1"] });
    const { ask } = script(replica);
    const expectRefusal = async (words: RegExp): Promise<void> => {
      const opened = session(via(replica));
      await expectFault(opened.status(), "BACKEND_NOT_CONNECTED", words);
      await opened.close();
    };
    await expectRefusal(/the Sentinel's primary, .*, is a replica/);
    ask.mockResolvedValue(null);
    await expectRefusal(/knows no primary named main/);
    ask.mockResolvedValueOnce(["127.0.0.1", replica.port]);
    await expectRefusal(/knows no primary named main/);
  });

  test("works without INFO, and its peers aren't learned with updateSentinels: false", async ({
    server,
    session,
  }) => {
    const primary = await server();
    await primary.cli("ACL", "SETUSER", "default", "-info");
    script(primary).peers.mockResolvedValue([["ip", "127.0.0.1", "port", "1", "flags", "sentinel"]]);
    const natMap = vi.fn<(address: string) => null>(() => null);
    await putInService(session(via(primary, { updateSentinels: false, natMap })));
    expect(natMap).not.toHaveBeenCalledWith("127.0.0.1:1");
  });

  test("decides whether the first reply after a pause of the process counts", async ({ server, session }) => {
    const primary = await server();
    const { peers } = script(primary);
    const opened = session(via(primary));
    await putInService(opened);
    const monotonicMs = realTime.monotonicMs.bind(realTime);
    let pausedMs = 0;
    const clock = vi.spyOn(realTime, "monotonicMs").mockImplementation(() => monotonicMs() + pausedMs);
    onTestFinished(() => clock.mockRestore());

    pausedMs += 60_000;
    await grant(opened, "confirmed");

    peers.mockResolvedValue([["ip", "127.0.0.1", "port", "1", "flags", "sentinel,disconnected"]]);
    pausedMs += 60_000;
    await expectFault(
      grant(opened, "unconfirmed"),
      "BACKEND_DISCONNECTED",
      /no Sentinel that reaches a majority/,
    );
  });

  test("is not replaced by a peer that it has only ever reported as disconnected", async ({
    server,
    proxyTo,
    session,
  }) => {
    const primary = await server();
    const [listed, gone, alive] = [await proxyTo(primary), await proxyTo(primary), await proxyTo(primary)];
    script(primary).peers.mockResolvedValue([
      ["ip", "127.0.0.1", "port", gone.port, "flags", "sentinel,disconnected"],
      ["ip", "127.0.0.1", "port", alive.port, "flags", "sentinel"],
    ]);
    await session(via(listed)).status();
    await listed.close();
    await eventually("another is dialed", async () => gone.dials + alive.dials > 0);
    expect(gone.dials).toBe(0);
  });
});
