import { itJudgesAddressWorlds } from "../addresses.cases.js";

itJudgesAddressWorlds(9);
