import { describeTokens } from "./tokens.cases.js";

await describeTokens("etcd-3.5");
