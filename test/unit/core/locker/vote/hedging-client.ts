import { startedClient, type Client, type ClientOptions, type Stage } from "../stage.js";

const QUICK = { toMs: [1, 1], backMs: [1, 1] } as const;

/** The first attempt of each second asks all backends. The attempts after this call don't. */
export async function hedgingClient(stage: Stage, options: ClientOptions): Promise<Client> {
  const client = await startedClient(stage, options);
  for (const link of client.links) link.setDelay(QUICK);
  await stage.wait((await stage.wait(client.locker.acquire("(all)"))).release());
  await stage.time.advance(50);
  (client.heard as unknown[]).length = 0;
  return client;
}

/** A client that has held "key" for 25 ms, and the first backend that has the lock. */
export async function holding(stage: Stage, options: ClientOptions = {}) {
  const client = await hedgingClient(stage, { fanOut: "auto", ttlMs: 5_000, ...options });
  const lease = await stage.wait(client.locker.acquire("key"));
  await stage.time.advance(25);
  const owners = await stage.owners("key");
  return { ...client, lease, copies: owners.filter(Boolean).length, voter: owners.findIndex(Boolean) };
}
