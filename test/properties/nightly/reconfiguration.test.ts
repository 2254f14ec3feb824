import { itSurvivesEachFailedRequest, RECONFIGURATION } from "../each-request.cases.ts";

itSurvivesEachFailedRequest(RECONFIGURATION, {
  failures: ["the request is lost", "its reply is lost", "its host is killed"],
});
