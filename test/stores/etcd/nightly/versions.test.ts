/** What depends on the server's version, on etcd 3.4. */
import { describeBatches } from "../batch.cases.js";
import { describeExtensions } from "../extension.cases.js";
import { describeFaults } from "../faults.cases.js";
import { describeTokens } from "../tokens.cases.js";

await describeBatches("etcd-3.4");
await describeExtensions("etcd-3.4");
await describeFaults("etcd-3.4");
await describeTokens("etcd-3.4");
