/** What depends on the server's version, on the versions that CI leaves out. */
import { describeFailover } from "../failover.cases.js";
import { describeRefusals } from "../faults.cases.js";
import { describeRaces } from "../races.cases.js";
import { describeTwoDatabases } from "../two-databases.cases.js";
import { describeUnflushedCommits } from "../unflushed.cases.js";

await describeFailover("mysql-9");
await describeRefusals("mysql-9");
await describeRaces("mysql-9");
await describeTwoDatabases("mysql-9");
await describeTwoDatabases("mysql-8.4");
await describeUnflushedCommits("mysql-9");
