import { itKeepsItsPromises } from "./properties.cases.ts";

itKeepsItsPromises(100);
