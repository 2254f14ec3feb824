import { itSurvivesEachFailedRequest, OPERATIONS } from "./each-request.cases.ts";

itSurvivesEachFailedRequest(OPERATIONS, {
  failures: ["the request is lost", "its reply is lost", "its host is cut off for a second"],
});
