import { itSurvivesEachFailedRequest, RECONFIGURATION } from "../each-request.cases.js";

itSurvivesEachFailedRequest(RECONFIGURATION, {
  failures: ["the request is lost", "its reply is lost", "its host is killed"],
});
