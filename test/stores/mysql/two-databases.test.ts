import { describeTwoDatabases } from "./two-databases.cases.js";

await describeTwoDatabases("mariadb");
