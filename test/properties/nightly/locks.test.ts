import { itHoldsInRandomScenarios } from "../random.cases.ts";

itHoldsInRandomScenarios("locks", 5_000);
