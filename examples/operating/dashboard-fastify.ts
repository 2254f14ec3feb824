import type { FastifyInstance, FastifyRequest } from "fastify";
import type { Locker } from "quorum-lock";
import { createDashboard } from "quorum-lock/dashboard";

export async function mountDashboard(
  app: FastifyInstance,
  locker: Locker,
  isOnCall: (request: FastifyRequest) => Promise<boolean>,
) {
  const dashboard = createDashboard(locker, { authorize: isOnCall });
  await app.register(async (scope) => scope.get("/", dashboard), { prefix: "/locks" });
}
