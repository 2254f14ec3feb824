import { describeRaces } from "./races.cases.ts";

await describeRaces("mariadb");
await describeRaces("mysql-8.4");
