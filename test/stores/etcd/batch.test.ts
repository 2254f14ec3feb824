import { describeBatches } from "./batch.cases.js";

await describeBatches("etcd-3.5");
