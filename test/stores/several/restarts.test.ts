import { describeRestarts } from "./restarts.cases.js";

await describeRestarts("redis-7");
