import { itSurvivesEachFailedRequest, LONG_OPERATIONS } from "../each-request.cases.ts";

itSurvivesEachFailedRequest(LONG_OPERATIONS, { failures: ["the request is lost", "its reply is lost"] });
