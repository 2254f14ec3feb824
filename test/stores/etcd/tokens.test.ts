import { describeTokens } from "./tokens.cases.ts";

await describeTokens("etcd-3.5");
