import { DAY_SERVERS, describeMistakes } from "./mistakes.cases.js";

for (const server of DAY_SERVERS) await describeMistakes(server);
