import { itJudgesRequestWorlds } from "../requests.cases.js";

itJudgesRequestWorlds(2);
