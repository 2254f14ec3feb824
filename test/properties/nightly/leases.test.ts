import { itHoldsInRandomScenarios } from "../random.cases.js";

itHoldsInRandomScenarios("leases", 1_000);
