/** With real releases from the registry. `../package/old-peers.test.ts` covers every peer with stand-ins. */
import { expect, onTestFinished, test } from "vitest";
import { npmInstall } from "../package/installed.ts";

test.for(["9.1.0", "10.0.1"])(
  "the package installs beside croner %s and ioredis 4, and names them once it needs them",
  async (croner) => {
    const project = await npmInstall({ croner, ioredis: "4.28.5" });
    onTestFinished(() => project.remove());
    await project.write(
      "main.mjs",
      `import { openLocker } from "quorum-lock/config";
      const locker = await openLocker({ backends: ["memory:"] });
      const say = (error) => console.log(error.message);
      console.log(await locker.withLock("report", () => "granted"));
      await locker.schedule("report", { cron: "0 3 * * *" }, () => {}).catch(say);
      await openLocker({ backends: ["redis://a"] }).catch(say);
      await locker.close();`,
    );

    expect((await project.run(process.execPath, ["main.mjs"])).trim().split("\n")).toEqual([
      "granted",
      `cron expressions need croner 11.0.1 or later, but found ${croner}: npm install croner@latest`,
      "this backend needs ioredis 5.2.5 or later, but found 4.28.5: npm install ioredis@latest",
    ]);
  },
);
