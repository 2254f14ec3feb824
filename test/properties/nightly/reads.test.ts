import { itHoldsInRandomScenarios } from "../random.cases.js";

itHoldsInRandomScenarios("reads", 500);
