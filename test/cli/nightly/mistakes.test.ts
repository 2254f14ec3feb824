import { describeMistakes, NIGHTLY_SERVERS } from "../mistakes.cases.js";

for (const server of NIGHTLY_SERVERS) await describeMistakes(server);
