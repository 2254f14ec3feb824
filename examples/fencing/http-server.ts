/** Serves GET and PUT for /accounts/ID, to the holder of the lock `account:ID`. Add your authentication. */
import { createServer, type Server } from "node:http";
import { text } from "node:stream/consumers";
import { leaseFromHeaders, toProblem } from "quorum-lock/guard/http";
import type { RedisGuard } from "quorum-lock/guard/redis";

export function createBank(kv: RedisGuard): Server {
  return createServer(async (request, response) => {
    try {
      const lease = leaseFromHeaders(request.headers);
      const [, id] = /^\/accounts\/([1-9]\d*)$/.exec(request.url ?? "") ?? [];
      const key = `{account:${id}}:balance`;

      if (id === undefined) response.statusCode = 404;
      // The client chooses the lease's key, and a token for another key protects nothing.
      else if (lease.key !== `account:${id}`) response.statusCode = 400;
      else if (request.method === "GET") response.write((await kv.get(lease, key)) ?? "0");
      else if (request.method === "PUT") await kv.set(lease, key, await text(request));
      else response.statusCode = 405;
      response.end();
    } catch (error) {
      const problem = toProblem(error);
      if (problem === undefined) console.error(error);
      response.writeHead(problem?.status ?? 500, { "content-type": "application/problem+json" });
      response.end(JSON.stringify(problem));
    }
  });
}
