import { once } from "node:events";
import type { AddressInfo } from "node:net";
import { expect, onTestFinished, test } from "vitest";
import { memory } from "../../../src/backends/memory.js";
import { createDashboard } from "../../../src/dashboard/handler.js";
import { createLocker } from "../../../src/index.js";
import { DEPLOYMENT } from "../../conformance/virtual-context.js";
import { useVirtualProcess } from "../locker/virtual-process.js";

test.each([
  ["the overview", ""],
  ["the job's page", "&job=report"],
])("%s shows a pause at once, although it was just cached", async (_, query) => {
  // Time stands still once the job is scheduled, so the cache never expires by itself.
  const time = useVirtualProcess();
  const locker = createLocker({ backends: [memory({ clock: time.backendClock() })], system: time.process() });
  await locker.schedule("report", { cron: "0 0 29 2 *" }, () => undefined);
  await time.advance(60_000);

  const { server, close } = createDashboard(locker, {
    deployment: DEPLOYMENT,
    token: "t",
    isReadOnly: false,
    caveat: "",
  });
  onTestFinished(close);
  await once(server.listen(0, "127.0.0.1"), "listening");
  const origin = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const page = async (): Promise<string> => (await fetch(`${origin}/?token=t${query}`)).text();

  expect(await page()).toContain("not run yet");
  await fetch(`${origin}/pause?token=t&job=report`, {
    method: "POST",
    body: "reason=bank+outage",
    redirect: "manual",
  });
  expect(await page()).toContain("bank outage");
});
