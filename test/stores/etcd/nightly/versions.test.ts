/** What depends on the server's version, on etcd 3.4. */
import { describeBatches } from "../batch.cases.ts";
import { describeExtensions } from "../extension.cases.ts";
import { describeFaults } from "../faults.cases.ts";
import { describeTokens } from "../tokens.cases.ts";

await describeBatches("etcd-3.4");
await describeExtensions("etcd-3.4");
await describeFaults("etcd-3.4");
await describeTokens("etcd-3.4");
