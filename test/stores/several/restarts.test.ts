import { describeRestarts } from "./restarts.cases.ts";

await describeRestarts("redis-7");
