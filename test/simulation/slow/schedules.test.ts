import { itJudgesScheduleWorlds } from "../schedules.cases.js";

itJudgesScheduleWorlds(6);
