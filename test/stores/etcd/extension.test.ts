import { describeExtensions } from "./extension.cases.js";

await describeExtensions("etcd-3.5");
