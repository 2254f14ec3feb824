import { describeAdvice } from "./advice.cases.js";

// MariaDB stands in for MySQL, which takes longer to start.
for (const server of ["redis-7", "postgres", "mariadb"] as const) await describeAdvice(server);
