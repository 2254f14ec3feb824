import { expect, test } from "vitest";
import { membershipOf, toStored } from "../../../../src/core/protocol/membership.js";
import { SessionMetadata } from "../../../../src/core/session/session-metadata.js";
import { ANY_DEPLOYMENT } from "../locker/stage.js";

const NOW = { atLeastMs: 1_000, atMostMs: 1_000 };
const MEMBERSHIP = toStored(membershipOf(ANY_DEPLOYMENT));

/** A durable server that only has a metadata record. A test may change any of its fields. */
function setUp() {
  const server = { text: undefined as string | undefined, origin: "here", serverId: "server" };
  const session = new SessionMetadata<string>({
    name: "b",
    deployment: ANY_DEPLOYMENT,
    durability: "durable",
    monotonicMs: () => 0,
    store: {
      async read() {
        const { text, origin, serverId } = server;
        const metadata = text === undefined ? undefined : { value: text, version: text };
        return { now: NOW, wall: NOW, metadata, origin, serverId, found: [] };
      },
    },
    async swapMetadata(text, seen) {
      if (seen !== server.text) return "conflict";
      server.text = text;
      return "written";
    },
  });
  const incarnation = async (): Promise<string> => (await session.status()).identity.incarnation;
  return { server, session, incarnation };
}

test("a missing metadata record is replaced by a new incarnation each time", async () => {
  const { server, incarnation } = setUp();
  const first = await incarnation();
  server.text = undefined;
  expect(await incarnation()).not.toBe(first);
});

test("a record from another origin gets a new incarnation and a quarantine, and keeps its membership", async () => {
  const { server, session, incarnation } = setUp();
  await session.writeMembership({
    incarnation: await incarnation(),
    membership: MEMBERSHIP,
    skipsQuarantine: true,
  });
  const before = await incarnation();

  server.origin = "elsewhere";
  const { kind, identity } = await session.status();
  expect([kind, identity.membership]).toEqual(["quarantined", MEMBERSHIP]);
  expect(identity.incarnation).not.toContain(before.split(".").at(-1));
});

test("a metadata record of another format is refused by name, and left alone", async () => {
  const { server, session } = setUp();
  const newer = (server.text = "ql2 d.here.c0ffee 3 2 60000 1 0 -");
  await expect(session.status()).rejects.toThrow("a newer version of quorum-lock (upgrade this client)");
  expect(server.text).toBe(newer);
});

test("a record of this incarnation is kept, and its identity is the same object until it changes", async () => {
  const { server, session } = setUp();
  const { identity } = await session.status();
  const { text } = server;
  expect((await session.status()).identity).toBe(identity);

  server.serverId = "another";
  expect((await session.status()).identity).toEqual({ ...identity, serverId: "another" });
  expect(server.text).toBe(text);
});
