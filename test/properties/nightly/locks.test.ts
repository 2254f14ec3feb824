import { itHoldsInRandomScenarios } from "../random.cases.js";

itHoldsInRandomScenarios("locks", 5_000);
