import { itJudgesRestartWorlds } from "../restarts.cases.js";

itJudgesRestartWorlds(60);
