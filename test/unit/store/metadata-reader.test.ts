import { expect, it } from "vitest";
import type { Read } from "../../../src/store/store.js";
import { MetadataReader } from "../../../src/store/metadata-reader.js";
import { formatMetadata, parseMetadata } from "../../../src/protocol/metadata.js";
import { ANY_DEPLOYMENT } from "../locker/stage.js";

const NOW_MS = 1_000;

function reader() {
  const location = { metadata: "the row" };
  return new MetadataReader({ name: "b", deployment: ANY_DEPLOYMENT, durable: true, location });
}

function look(text?: string, { origin = "here", serverId = "server" } = {}): Read<undefined> {
  const now = { atLeastMs: NOW_MS, atMostMs: NOW_MS };
  const metadata = text === undefined ? undefined : { value: text, version: undefined };
  return { now, wall: now, metadata, origin, serverId };
}

it("a missing metadata record, and one of another memory, is replaced by one with a new name", () => {
  const marks = reader();
  const [first, second] = [marks.read(look()), marks.read(look())];
  expect([first.isStored, second.isStored]).toEqual([false, false]);
  expect(first.metadata.incarnation).not.toBe(second.metadata.incarnation);
  const told = formatMetadata({ ...first.metadata, membership: "set" });
  const elsewhere = marks.read(look(told, { origin: "elsewhere" }));
  expect(elsewhere.isStored).toBe(false);
  expect(elsewhere.metadata.membership).toBe("set");
  expect(elsewhere.metadata.incarnation).not.toContain(second.metadata.incarnation.split(".").at(-1));
});

it("a metadata record of another format is refused by name, and left alone", () => {
  expect(() => reader().read(look("ql2 d.here.c0ffee 3 2 60000 1 0 -"))).toThrow(
    "was written by another version of quorum-lock",
  );
});

it("a metadata record of this memory stays, and its identity is one object while nothing changes", () => {
  const marks = reader();
  const { metadata } = marks.read(look());
  const read = marks.read(look(formatMetadata(metadata)));
  expect(read).toEqual({ metadata: parseMetadata(formatMetadata(metadata)), isStored: true });
  const identity = marks.identityOf(read.metadata, look());
  expect(identity).toEqual({ serverId: "server", incarnation: metadata.incarnation });
  expect(marks.identityOf(metadata, look())).toBe(identity);
  expect(marks.identityOf(metadata, look("", { serverId: "another" }))).toEqual({
    ...identity,
    serverId: "another",
  });
});
