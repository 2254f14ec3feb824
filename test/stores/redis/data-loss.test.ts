/** A real server that may have lost data doesn't vote until all locks that it may have lost have expired. */
import { describeDataLoss } from "./data-loss.cases.js";

await describeDataLoss("redis-7");
