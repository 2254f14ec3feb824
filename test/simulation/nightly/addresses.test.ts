import { itJudgesAddressWorlds } from "../addresses.cases.js";

itJudgesAddressWorlds(324);
