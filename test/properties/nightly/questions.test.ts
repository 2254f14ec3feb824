import { itHoldsInRandomScenarios } from "../random.cases.js";

itHoldsInRandomScenarios("questions", 500);
