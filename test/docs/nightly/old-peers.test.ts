/** With real releases from the registry. */
import { expect, onTestFinished, test } from "vitest";
import { npmInstall } from "../package/installed.js";

test("the package installs beside yaml 1, and uses its own", async () => {
  const project = await npmInstall({ yaml: "1.10.2" });
  onTestFinished(() => project.remove());
  await project.write("locks.yaml", 'backends: ["memory:"]');
  await project.write(
    "main.mjs",
    `import { openLocker } from "quorum-lock/config";
      const locker = await openLocker({ file: "locks.yaml" });
      console.log(await locker.withLock("report", () => "granted"));
      await locker.close();`,
  );

  expect(await project.run(process.execPath, ["main.mjs"])).toBe("granted\n");
});

test("npm refuses an application whose driver is older than any that we test", async () => {
  await expect(npmInstall({ ioredis: "4.28.5" })).rejects.toThrow("ERESOLVE");
});
