import type { ServerResponse } from "node:http";
import type { Locker } from "quorum-lock";

export async function sendReadiness(locker: Locker, response: ServerResponse) {
  try {
    await locker.checkReadiness();
    response.writeHead(200).end("ready");
  } catch (error) {
    console.warn(`not ready: ${String(error)}`); // it names your servers, so don't send it
    response.writeHead(503).end("not ready");
  }
}
