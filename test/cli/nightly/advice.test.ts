import { describeAdvice } from "../advice.cases.ts";

await describeAdvice("mysql-8.4");
