// Takes one lock and ends. Its purge is due at its release, and visits the folder 00.
import { openLocker } from "quorum-lock/config";

const [url, ending] = process.argv.slice(2);
Math.random = () => 0.003;

const locker = await openLocker({ backends: [url], file: false, env: {} });
await locker.withLock("job", () => undefined);
if (ending === "closes its locker") await locker.close();
