import { describeMysqlGuard } from "./mysql.cases.js";

await describeMysqlGuard("mariadb");
await describeMysqlGuard("mysql-8.4");
