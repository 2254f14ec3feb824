import { describeRefusals } from "./faults.cases.ts";

await describeRefusals("mariadb");
await describeRefusals("mysql-8.4");
