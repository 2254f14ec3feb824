/** The dashboard, as a request handler for your own application. See `docs/operating/dashboard.md`. */
export { createDashboard, type DashboardOptions } from "./create-dashboard.js";
export type { DashboardHandler, DashboardRequest } from "./http.js";
