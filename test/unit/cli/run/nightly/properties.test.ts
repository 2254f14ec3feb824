import { itKeepsItsPromises } from "../properties.cases.ts";

itKeepsItsPromises(5_000);
