import { itSurvivesEachFailedRequest, OPERATIONS } from "../each-request.cases.js";

itSurvivesEachFailedRequest(OPERATIONS, {
  failures: [
    "its server loses its data",
    "its host hears nothing for a second",
    "its host is cut off for longer than a lease",
    "its host is paused for longer than a lease",
    "its host is killed",
  ],
});
