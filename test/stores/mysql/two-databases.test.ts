import { describeTwoDatabases } from "./two-databases.cases.ts";

await describeTwoDatabases("mariadb");
