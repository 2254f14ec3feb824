import { describeWorlds } from "../worlds.js";

describeWorlds({ firstSeed: 1, inside: 5, outside: 5 });
