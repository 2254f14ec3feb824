import { describeUnflushedCommits } from "./unflushed.cases.js";

await describeUnflushedCommits("mariadb");
await describeUnflushedCommits("mysql-8.4");
