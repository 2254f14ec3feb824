import { describeReasons, isNewest } from "../reasons.cases.js";

await describeReasons((client) => !isNewest(client));
