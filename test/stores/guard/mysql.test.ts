import { describeMysqlGuard } from "./mysql.cases.ts";

await describeMysqlGuard("mariadb");
await describeMysqlGuard("mysql-8.4");
