import { describeCoreCases } from "../every/conformance.js";

await describeCoreCases("redis");
