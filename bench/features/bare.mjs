/** The least that Redis needs for some features. Each function asks every one of its clients. */
import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { DELETE_OWN } from "../libraries.mjs";

const PAGE_SIZE = 500;
const READ_LOCKS = `local locks = {}
  for i, key in ipairs(KEYS) do locks[i] = {redis.call('GET', key), redis.call('PTTL', key)} end
  return locks`;

/** Locks a key for a minute, and resolves to a function that releases it. */
export async function setEverywhere(clients, key) {
  const owner = randomUUID();
  const replies = await Promise.all(clients.map((client) => client.set(key, owner, "PX", 60_000, "NX")));
  assert.ok(replies.every(Boolean));
  return () => Promise.all(clients.map((client) => client.eval(DELETE_OWN, 1, key, owner)));
}

/** Reads the owner and expiry of all of quorum-lock's locks. Resolves to those of the first server. */
export async function scanEverywhere(clients) {
  async function scan(client) {
    const locks = [];
    for await (const keys of client.scanStream({ match: "*:l", count: PAGE_SIZE }))
      if (keys.length > 0) locks.push(...(await client.eval(READ_LOCKS, keys.length, keys)));
    return locks;
  }
  return (await Promise.all(clients.map(scan)))[0];
}
