import { describeFailover } from "./failover.cases.js";

await describeFailover("mariadb");
await describeFailover("mysql-8.4");
