/**
 * The larger worlds with three servers. In a file of their own, they run beside those of
 * `membership.test.ts`.
 */
import { itKeepsThePromises } from "../promises.js";

itKeepsThePromises([
  { servers: "ABC", lists: ["AB", "ab"], q: "cron", restarts: 2, steps: 8 },
  { servers: "ABC", lists: ["ABC", "ABC"], q: "cron", restarts: 2, steps: 7 },
  { servers: "ABC", lists: ["abc", "ABC"], q: "cron", restarts: 2, steps: 7 },
  { servers: "ABC", lists: ["ABC", "ABC"], q: "cron", restarts: 1, swaps: 1, steps: 5 },
  { servers: "ABC", lists: ["ABC", "ABC"], q: "cron", restarts: 1, interruptions: 1, steps: 5 },
]);
