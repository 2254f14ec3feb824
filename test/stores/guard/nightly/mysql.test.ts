import { describeMysqlGuard } from "../mysql.cases.ts";

await describeMysqlGuard("mysql-9");
await describeMysqlGuard("mariadb-11.8");
