import { itJudgesRestartWorlds } from "./restarts.cases.js";

itJudgesRestartWorlds(3);
