import { createLocker } from "quorum-lock";
import { consul } from "quorum-lock/consul";

const locker = createLocker({ backends: [consul("http://consul.internal:8500")] });

await locker.withLock("nightly-report", async (lease) => {
  console.log(`reporting with token ${lease.token}`);
});
await locker.close();
