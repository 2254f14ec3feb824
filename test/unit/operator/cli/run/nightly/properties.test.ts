import { itKeepsItsPromises } from "../properties.cases.js";

itKeepsItsPromises(5_000);
