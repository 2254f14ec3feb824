import { itSurvivesTwiceTheCapacity } from "../overload.cases.js";

itSurvivesTwiceTheCapacity();
