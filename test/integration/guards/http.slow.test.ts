/** The HTTP guard behind Express. Its other tests are in unit/guard. */
import { once } from "node:events";
import type { AddressInfo } from "node:net";
import express from "express";
import { onTestFinished } from "vitest";
import { toProblem } from "../../../src/guard/http.js";
import { testGuardedServer } from "./http.cases.js";

testGuardedServer(async (write) => {
  const app = express();
  app.get("/", (request, response) => void response.json(write(request.headers)));
  app.use(((error, _request, response, next) => {
    const problem = toProblem(error);
    if (problem === undefined) next(error);
    else response.status(problem.status).json(problem);
  }) satisfies express.ErrorRequestHandler);

  const server = app.listen(0, "127.0.0.1");
  onTestFinished(() => server.close().closeAllConnections());
  await once(server, "listening");
  return (headers) => fetch(`http://127.0.0.1:${(server.address() as AddressInfo).port}`, { headers });
});
