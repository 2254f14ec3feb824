import { itJudgesScheduleWorlds } from "../schedules.cases.js";

// With two jobs, these worlds have 4,000 scheduled times.
itJudgesScheduleWorlds(80);
