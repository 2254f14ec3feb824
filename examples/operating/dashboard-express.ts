import type { Express, Request } from "express";
import type { Locker } from "quorum-lock";
import { createDashboard } from "quorum-lock/dashboard";

export function mountDashboard(
  app: Express,
  locker: Locker,
  isOnCall: (request: Request) => Promise<boolean>,
) {
  app.use("/locks", createDashboard(locker, { authorize: isOnCall })); // after your session middleware
}
