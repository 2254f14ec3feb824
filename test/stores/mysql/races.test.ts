import { describeRaces } from "./races.cases.js";

await describeRaces("mariadb");
await describeRaces("mysql-8.4");
