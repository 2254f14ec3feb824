import { itHoldsInRandomScenarios } from "../random.cases.js";

itHoldsInRandomScenarios("jobs", 2_000);
