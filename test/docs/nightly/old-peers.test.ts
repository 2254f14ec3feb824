/** With real releases from the registry. `../package/old-peers.test.ts` covers every peer with stand-ins. */
import { expect, onTestFinished, test } from "vitest";
import { npmInstall } from "../package/installed.js";

test("the package installs beside yaml 1 and ioredis 4, and only needs the application's ioredis", async () => {
  const project = await npmInstall({ yaml: "1.10.2", ioredis: "4.28.5" });
  onTestFinished(() => project.remove());
  await project.write("locks.yaml", 'backends: ["memory:"]');
  await project.write(
    "main.mjs",
    `import { openLocker } from "quorum-lock/config";
      const locker = await openLocker({ file: "locks.yaml" });
      const say = (error) => console.log(error.message);
      console.log(await locker.withLock("report", () => "granted"));
      await openLocker({ backends: ["redis://a"] }).catch(say);
      await locker.close();`,
  );

  expect((await project.run(process.execPath, ["main.mjs"])).trim().split("\n")).toEqual([
    "granted",
    "this backend needs ioredis 5.2.5 or later, but found 4.28.5: npm install ioredis@latest",
  ]);
});
