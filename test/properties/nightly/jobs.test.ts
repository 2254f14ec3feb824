import { itHoldsInRandomScenarios } from "../random.cases.ts";

itHoldsInRandomScenarios("jobs", 6_000);
