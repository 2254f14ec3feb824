/** With real releases from the registry. `../package/old-peers.test.ts` covers every peer with stand-ins. */
import { expect, onTestFinished, test } from "vitest";
import { npmInstall } from "../package/installed.js";

test.for(["9.1.0", "10.0.1"])(
  "the package installs beside croner %s, yaml 1 and ioredis 4, and only needs the application's ioredis",
  async (croner) => {
    const project = await npmInstall({ croner, yaml: "1.10.2", ioredis: "4.28.5" });
    onTestFinished(() => project.remove());
    await project.write("locks.yaml", 'backends: ["memory:"]');
    await project.write(
      "main.mjs",
      `import { openLocker } from "quorum-lock/config";
      import { createJobs } from "quorum-lock/jobs";
      const locker = await openLocker({ file: "locks.yaml" });
      const say = (error) => console.log(error.message);
      console.log(await locker.withLock("report", () => "granted"));
      console.log(await new Promise((ran) => createJobs(locker).schedule("report", { cron: "* * * * * *" }, () => ran("ran"))));
      await openLocker({ backends: ["redis://a"] }).catch(say);
      await locker.close();`,
    );

    expect((await project.run(process.execPath, ["main.mjs"])).trim().split("\n")).toEqual([
      "granted",
      "ran",
      "this backend needs ioredis 5.2.5 or later, but found 4.28.5: npm install ioredis@latest",
    ]);
  },
);
