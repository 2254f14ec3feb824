import { describeUnflushedCommits } from "./unflushed.cases.ts";

await describeUnflushedCommits("mariadb");
await describeUnflushedCommits("mysql-8.4");
