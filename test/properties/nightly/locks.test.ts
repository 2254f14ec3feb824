import { itHoldsInRandomScenarios } from "../random.cases.ts";

itHoldsInRandomScenarios("locks", 12_000);
