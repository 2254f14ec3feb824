import { describeMistakes, NIGHTLY_SERVERS } from "../mistakes.cases.ts";

for (const server of NIGHTLY_SERVERS) await describeMistakes(server);
