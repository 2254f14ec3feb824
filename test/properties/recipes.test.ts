import { itHoldsInRandomScenarios } from "./random.cases.js";

itHoldsInRandomScenarios("recipes", 100);
