import { setTimeout as sleep } from "node:timers/promises";
import Fastify from "fastify";
import { openLocker } from "quorum-lock/config";

const locker = await openLocker(); // reads QUORUM_LOCK_BACKENDS

const app = Fastify();
app.post<{ Params: { name: string } }>("/reports/:name", async (request) => {
  await locker.withLock(`report:${request.params.name}`, { waitMs: 5_000 }, () => sleep(500)); // your work
  return "written\n";
});

// Without this, Fastify waits 72 s for keep-alive connections to close.
let isClosing = false;
app.addHook("onSend", async (_request, reply) => {
  if (isClosing) reply.header("connection", "close");
});
await app.listen({ port: Number(process.env.PORT ?? 3000) });

process.once("SIGTERM", async () => {
  isClosing = true;
  setTimeout(() => app.server.closeAllConnections(), 25_000); // stuck requests
  await app.close();
  await locker.close({ drainMs: 10_000 });
  process.exit();
});
