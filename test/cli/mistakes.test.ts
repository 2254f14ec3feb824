import { DAY_SERVERS, describeMistakes } from "./mistakes.cases.ts";

for (const server of DAY_SERVERS) await describeMistakes(server);
