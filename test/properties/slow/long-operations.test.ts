import { itSurvivesEachFailedRequest, LONG_OPERATIONS } from "../each-request.cases.js";

itSurvivesEachFailedRequest(LONG_OPERATIONS, {
  failures: ["it fails, and so do its repeats", "its reply is lost"],
});
