import { itReportsHealthTruthfully } from "../endpoint/health.cases.js";

itReportsHealthTruthfully(1_000);
