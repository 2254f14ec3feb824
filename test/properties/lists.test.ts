import { itHoldsInRandomScenarios } from "./random.cases.js";

itHoldsInRandomScenarios("lists", 100);
