import { describeBatches } from "./batch.cases.ts";

await describeBatches("etcd-3.5");
