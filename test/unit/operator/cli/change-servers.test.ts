/** `change-servers` reads the servers twice, and they may change in between. */
import { afterEach, expect, test, vi } from "vitest";
import { parse } from "../../../../src/operator/cli/dispatch.js";
import { explain } from "../../../../src/operator/cli/explain.js";
import { changeServers } from "../../../../src/operator/cli/commands/change-servers.js";
import { withLocker } from "../../../../src/operator/cli/open-locker.js";
import { resolveOptions } from "../../../../src/core/options/locker.js";
import { createStage, startedClient, type Client, type Stage } from "../../core/locker/stage.js";

vi.mock("../../../../src/operator/cli/open-locker.js", { spy: true });
vi.mock("../../../../src/operator/cli/output/terminal.js");
afterEach(() => void vi.resetAllMocks());

/** Runs the command without `--yes` and without a terminal, and resolves to how it has failed. */
async function unconfirmed(stage: Stage, { locker, links }: Client, afterPlan: () => Promise<unknown>) {
  const plan = locker.admin.planServerChange.bind(locker.admin);
  locker.admin.planServerChange = (options) => plan(options).then((made) => afterPlan().then(() => made));
  vi.mocked(withLocker).mockImplementation((_, use) => use(locker, resolveOptions({ backends: links })));
  const { args } = parse(["change-servers", "--backend", "redis://unused"]);
  const failure = changeServers(args).then(() => undefined, explain);
  await vi.waitUntil(() => vi.mocked(withLocker).mock.calls.length > 0);
  return stage.wait(failure);
}

test("nothing changes if a long lock ends after the plan", async () => {
  const stage = createStage();
  const { locker } = await startedClient(stage, { of: [0] });
  const lease = await stage.wait(locker.acquire("job", { ttlMs: 600_000 }));

  expect(await unconfirmed(stage, stage.client(), () => lease.release())).toMatchObject({ exitCode: 64 });
  expect(await stage.wait(locker.tryAcquire("other"))).toBeDefined();
});

test("nothing changes if a plan that wasn't needed has become so", async () => {
  const stage = createStage();
  const [operator, other] = [await startedClient(stage), stage.client({ maxValidityMs: 90_000 })];
  const failure = await unconfirmed(stage, operator, () => other.locker.admin.changeServers());

  expect(failure).toMatchObject({ exitCode: 1 });
  expect(await stage.wait(other.locker.admin.planServerChange())).toMatchObject({ isNeeded: false });
});
