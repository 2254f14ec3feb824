import { itJudgesMaintenanceWorlds } from "../maintenance.cases.js";

itJudgesMaintenanceWorlds(3);
