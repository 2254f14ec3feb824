import { itHoldsInRandomScenarios } from "../random.cases.ts";

itHoldsInRandomScenarios("recipes", 1_500);
