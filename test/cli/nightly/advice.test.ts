import { describeAdvice } from "../advice.cases.js";

await describeAdvice("mysql-8.4");
