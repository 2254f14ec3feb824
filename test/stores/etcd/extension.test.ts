import { describeExtensions } from "./extension.cases.ts";

await describeExtensions("etcd-3.5");
