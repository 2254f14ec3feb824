// What the operator's commands say in rare situations. They run in this process, on a locker in virtual time.
import { beforeEach, describe, expect, test, vi } from "vitest";
import type { ChangeProgress, ServerChange } from "../../../src/core/admin/change-plan.js";
import { BackendError } from "../../../src/core/errors/errors.js";
import { resolveOptions } from "../../../src/core/options/locker.js";
import { dispatch } from "../../../src/operator/cli/dispatch.js";
import { explain } from "../../../src/operator/cli/explain.js";
import { withLocker, withOperatorLocker } from "../../../src/operator/cli/open-locker.js";
import {
  canAsk,
  print,
  printError,
  printJson,
  writeStderr,
} from "../../../src/operator/cli/output/terminal.js";
import type { RestartGuard } from "../../../src/core/store/backend.js";
import { startedStage } from "../../unit/core/locker/stage.js";

vi.mock("../../../src/operator/cli/open-locker.js", { spy: true });
vi.mock("../../../src/operator/cli/output/terminal.js", { spy: true });

beforeEach(() => {
  vi.resetAllMocks();
  vi.mocked(canAsk).mockReturnValue(false);
  // The commands never remove their signal handlers.
  const once = vi.spyOn(process, "once").mockReturnThis();
  return () => once.mockRestore();
});

/** `cli` resolves to one line, with the exit code and then all output. */
async function deploy(n = 3, restartGuard?: RestartGuard) {
  const { stage, locker, links } = await startedStage({ n, maxValidityMs: 2_000, restartGuard });
  for (const each of [withLocker, withOperatorLocker])
    vi.mocked(each).mockImplementation((_, use) =>
      stage.wait(use(locker, resolveOptions({ backends: links, restartGuard }))),
    );

  async function cli(command: string): Promise<string> {
    const output: string[] = [];
    for (const each of [print, printError, writeStderr])
      vi.mocked(each).mockImplementation((text) => void output.push(text));
    vi.mocked(printJson).mockImplementation((report) => void output.push(JSON.stringify(report)));
    const { exitCode, line } = await dispatch(`${command} --backend redis://unused`.split(" ")).then(
      (code) => ({ exitCode: code, line: "" }),
      explain,
    );
    return [exitCode, ...output, line].join(" ").replace(/\s+/g, " ").trim();
  }
  return { stage, locker, links, cli };
}

describe("init", () => {
  test("skips no quarantine even if only one backend shows earlier use", async () => {
    const { stage, cli } = await deploy();
    for (const backend of stage.memoryBackends.slice(1)) backend.restart("lost");
    expect(await cli("init")).toMatch(/^0 set up: b2, b3; .* after its quarantine$/);
  });

  test("says that clients must use the same addresses", async () => {
    const { stage, cli } = await deploy();
    for (const backend of stage.memoryBackends) backend.restart("lost");
    expect(await cli("init --force --yes")).toMatch(
      /same addresses as this command\. .*forwarded ports.*listId to "\w+"/,
    );
  });

  test('promises no quarantine after --force with restartGuard "off"', async () => {
    const { stage, links, cli } = await deploy(3, "off");
    for (const backend of stage.memoryBackends) backend.restart("lost");
    links[0]?.kill();
    expect(await cli("init --force --yes")).toMatch(/^0 set up: b2, b3; .* at once Clients/);
  });
});

test("release names a backend that keeps the lock", async () => {
  const { stage, locker, links, cli } = await deploy();
  await stage.wait(locker.acquire("k"));
  links[0]?.kill();
  expect(await cli("release k --force --yes")).toMatch(/^0 .*2 of 3 backends confirmed; b1 did not respond/);
});

describe("change-servers", () => {
  const locks = Array.from({ length: 22 }, (_, i) => ({
    key: `k${i}`,
    label: undefined,
    remainingMs: 9_000,
  }));
  test.each<[string, Partial<ServerChange>]>([
    ["- k19: expires in 9s - and 2 more", { longLocks: locks }],
    ["Not all locks can be listed", { mayHideLongLocks: true }],
    ["plus the time for a snapshot of b1 and b2", { snapshotting: ["b1", "b2"] }],
    ["left untouched, but they no longer prevent a run", { isUpgrade: true }],
  ])("says in its plan: %s", async (text, part) => {
    const { stage, locker, cli } = await deploy();
    const plan = await stage.wait(locker.admin.planServerChange());
    vi.spyOn(locker.admin, "planServerChange").mockResolvedValue({ ...plan, isNeeded: true, ...part });
    expect(await cli("change-servers --dry-run")).toContain(text);
  });

  const error = new BackendError("BACKEND_REFUSED", { backend: "b1", detail: "disk full" });
  test.each<[ChangeProgress, string]>([
    [{ state: "saving", backend: "b1" }, "waiting for b1 to replace its snapshot"],
    [{ state: "unsaved", error }, "data to disk afterwards: .*disk full"],
  ])("explains the state $0.state, and a failure after it", async (progress, text) => {
    const { locker, cli } = await deploy();
    vi.spyOn(locker.admin, "changeServers").mockImplementation(async (options) => {
      options?.onProgress?.(progress);
      throw new Error("a bug");
    });
    expect(await cli("change-servers --yes")).toMatch(new RegExp(`^70 .*${text}.*a bug`));
  });
});
