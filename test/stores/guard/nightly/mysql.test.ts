import { describeMysqlGuard } from "../mysql.cases.js";

await describeMysqlGuard("mysql-9");
await describeMysqlGuard("mariadb-11.8");
