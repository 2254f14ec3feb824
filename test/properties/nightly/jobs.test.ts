import { itHoldsInRandomScenarios } from "../random.cases.ts";

itHoldsInRandomScenarios("jobs", 2_000);
