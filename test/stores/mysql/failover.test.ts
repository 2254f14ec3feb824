import { describeFailover } from "./failover.cases.ts";

await describeFailover("mariadb");
await describeFailover("mysql-8.4");
