/** What depends on the server's version, on the versions that CI leaves out. */
import { describeFailover } from "../failover.cases.ts";
import { describeRefusals } from "../faults.cases.ts";
import { describeRaces } from "../races.cases.ts";
import { describeTwoDatabases } from "../two-databases.cases.ts";
import { describeUnflushedCommits } from "../unflushed.cases.ts";

await describeFailover("mysql-9");
await describeRefusals("mysql-9");
await describeRaces("mysql-9");
await describeTwoDatabases("mysql-9");
await describeTwoDatabases("mysql-8.4");
await describeUnflushedCommits("mysql-9");
