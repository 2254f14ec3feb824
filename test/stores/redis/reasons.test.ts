import { describeReasons, isNewest } from "./reasons.cases.ts";

await describeReasons(isNewest);
