import type * as ChildProcess from "node:child_process";
import { spawn } from "node:child_process";
import { EventEmitter } from "node:events";
import { expect, test, vi } from "vitest";
import { Watchdog } from "../../../src/operator/cli/run/watchdog.js";

vi.mock("node:child_process", async (original) => {
  const real = await original<typeof ChildProcess>();
  return { ...real, spawn: vi.fn<typeof spawn>(real.spawn) };
});

test("a watchdog that cannot be replaced for lack of memory is reported as lost", async () => {
  const watchdog = new Watchdog();
  const first = vi.mocked(spawn).mock.results[0]?.value as ChildProcess.ChildProcess;
  vi.mocked(spawn).mockImplementation(() => {
    throw Object.assign(new Error("spawn ENOMEM"), { code: "ENOMEM" });
  });
  const lost = new Promise<void>((resolve) => {
    watchdog.reportTo({
      watchdogIsReady: () => undefined,
      watchdogIsEnding: () => undefined,
      watchdogIsLost: resolve,
    });
  });
  first.kill("SIGKILL");
  await lost;
  expect(spawn).toHaveBeenCalledTimes(2);
});

test("a watchdog that fails to start, without any pipes, is replaced only once", () => {
  const [first, second] = [new EventEmitter(), new EventEmitter()];
  vi.mocked(spawn)
    .mockClear()
    .mockReturnValue(second as never)
    .mockReturnValueOnce(first as never);
  void new Watchdog();
  first.emit("error", new Error("spawn EMFILE"));
  first.emit("exit");
  expect(spawn).toHaveBeenCalledTimes(2);
});
