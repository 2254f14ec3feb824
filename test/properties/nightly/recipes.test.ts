import { itHoldsInRandomScenarios } from "../random.cases.ts";

itHoldsInRandomScenarios("recipes", 4_000);
