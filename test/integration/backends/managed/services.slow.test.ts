/** What must work on every managed service, given only its URL. */
import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { expect } from "vitest";
import { IMITATED_SERVICES } from "../../../../scripts/tested-versions.mjs";
import { openLocker } from "../../../../src/config/index.js";
import type { Locker } from "../../../../src/index.js";
import { MAIN } from "../../cli/running-cli.js";
import { eventually, test } from "../../../support/kit.js";
import { describeWithServer } from "../../../support/servers/needs.js";
import { tryWithDetails } from "../../../support/try-with-details.js";
import { PROFILES } from "./profiles.js";

/** Rejects unless the exit code is 0. */
const run = promisify(execFile);

/** Short quarantines. */
const QUICK = { QUORUM_LOCK_MAX_VALIDITY: "2s", QUORUM_LOCK_CLOCK_SKEW: "200ms" };

/** The short validity leaves a request 400 ms, and a busy MySQL takes longer to create its table. */
function bootstrap(locker: Locker): Promise<unknown> {
  return eventually("it is bootstrapped", () => locker.admin.bootstrap().then(() => true));
}

for (const profile of PROFILES) {
  const { service, server, start, changesServers, hidesSettings, runsInCi } = profile;
  await describeWithServer(
    runsInCi === true ? server : { nightly: server },
    `an imitation of ${service}`,
    () => {
      test.concurrent("runs locks, a leader and check from a URL", async ({ after }) => {
        const { url, env: settings, sleep } = await start(after);
        const env = { ...QUICK, ...settings, QUORUM_LOCK_BACKENDS: url };
        const [one, other] = [await openLocker({ env }), await openLocker({ env })];
        after(() => Promise.all([one.close(), other.close()]));
        await bootstrap(one);

        const first = await one.acquire("report", { keepAlive: true });
        expect(await tryWithDetails(other, "report")).toMatchObject({ reason: "held" });
        const waiting = other.withLock("report", ({ token }) => token);
        await first.extend();
        await first.release();
        expect(await waiting).toBeGreaterThan(first.token);

        const tokens: number[] = [];
        const campaigns = [one, other].map((locker) => {
          locker.on("warning", () => undefined);
          return locker.runAsLeader("leader", {}, ({ token }) => void tokens.push(token));
        });
        await Promise.all(campaigns);
        expect(tokens[1]).toBeGreaterThan(tokens[0] ?? Infinity);
        await Promise.all([one.close(), other.close()]);

        await sleep?.();
        const check = await run(process.execPath, [MAIN, "check"], { env: { ...process.env, ...env } });
        expect(check.stdout).toMatch(hidesSettings ? /, not fully checked/ : /, healthy/);
        expect(check.stdout).toMatch(/\bready\b/);
      });

      if (changesServers === false) return;
      test.concurrent("can be changed to a membership of two", async ({ after }) => {
        const urls = [(await start(after)).url, (await start(after)).url];
        const lockerOn = (list: readonly string[]) =>
          openLocker({ env: { ...QUICK, QUORUM_LOCK_BACKENDS: list.join() } });
        const [alone, both] = [await lockerOn(urls.slice(0, 1)), await lockerOn(urls)];
        after(() => Promise.all([alone.close(), both.close()]));
        await bootstrap(alone);

        const states: string[] = [];
        expect(
          await both.admin.changeServers({ onProgress: ({ state }) => states.push(state) }),
        ).toMatchObject({ to: { quorum: 2 } });
        expect(states).not.toContain("unsaved");
      });
    },
  );
}

test("the docs claim an imitation for exactly the services that have one", () => {
  expect(IMITATED_SERVICES.toSorted()).toEqual(PROFILES.map(({ service }) => service).toSorted());
});
