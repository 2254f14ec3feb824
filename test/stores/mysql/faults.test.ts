import { describeRefusals } from "./faults.cases.js";

await describeRefusals("mariadb");
await describeRefusals("mysql-8.4");
