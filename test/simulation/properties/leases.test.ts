import { describe } from "vitest";
import { itHoldsInRandomScenarios } from "./random.cases.js";

itHoldsInRandomScenarios("leases", 100);
describe("in more scenarios", { tags: ["nightly"] }, () => itHoldsInRandomScenarios("leases", 1_000));
