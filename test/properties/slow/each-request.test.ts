import { itSurvivesEachFailedRequest, OPERATIONS } from "../each-request.cases.js";

itSurvivesEachFailedRequest(OPERATIONS, {
  failures: ["it fails, and so do its repeats", "its reply is lost", "its host is cut off for a second"],
});
