import { expect, test } from "vitest";
import type { Read } from "../../../../src/core/store/store.js";
import { MetadataReader } from "../../../../src/core/session/metadata-reader.js";
import { formatMetadata, parseMetadata } from "../../../../src/core/protocol/metadata.js";
import { listOf, stampOf } from "../../../../src/core/protocol/stamp.js";
import { ANY_DEPLOYMENT } from "../locker/stage.js";

const NOW_MS = 1_000;

function reader() {
  const location = { description: "the row" };
  return new MetadataReader({
    monotonicMs: () => 0,
    name: "b",
    deployment: ANY_DEPLOYMENT,
    durable: true,
    location,
  });
}

function readOf(text?: string, { origin = "here", serverId = "server" } = {}): Read<undefined> {
  const now = { atLeastMs: NOW_MS, atMostMs: NOW_MS };
  const metadata = text === undefined ? undefined : { value: text, version: undefined };
  return { now, wall: now, metadata, origin, serverId };
}

test("a missing metadata record, or one from another incarnation, is replaced by a new incarnation", () => {
  const metadataReader = reader();
  const [first, second] = [metadataReader.read(readOf()), metadataReader.read(readOf())];
  expect([first.isStored, second.isStored]).toEqual([false, false]);
  expect(first.metadata.incarnation).not.toBe(second.metadata.incarnation);
  const stamp = stampOf(listOf(ANY_DEPLOYMENT));
  const stamped = formatMetadata({ ...first.metadata, stamp });
  const elsewhere = metadataReader.read(readOf(stamped, { origin: "elsewhere" }));
  expect(elsewhere.isStored).toBe(false);
  expect(elsewhere.metadata.stamp).toEqual(stamp);
  expect(elsewhere.metadata.incarnation).not.toContain(second.metadata.incarnation.split(".").at(-1));
});

test("a metadata record of another format is refused by name, and left alone", () => {
  expect(() => reader().read(readOf("ql2 d.here.c0ffee 3 2 60000 1 0 -"))).toThrow(
    "was written by a newer version of quorum-lock (upgrade this client)",
  );
});

test("a metadata record of this incarnation is kept, and its identity is the same object until it changes", () => {
  const metadataReader = reader();
  const { metadata } = metadataReader.read(readOf());
  const read = metadataReader.read(readOf(formatMetadata(metadata)));
  expect(read).toEqual({ metadata: parseMetadata(formatMetadata(metadata)), isStored: true });
  const identity = metadataReader.identityOf(read.metadata, readOf());
  expect(identity).toEqual({ serverId: "server", incarnation: metadata.incarnation });
  expect(metadataReader.identityOf(metadata, readOf())).toBe(identity);
  expect(metadataReader.identityOf(metadata, readOf("", { serverId: "another" }))).toEqual({
    ...identity,
    serverId: "another",
  });
});

test("the identity follows a new incarnation", () => {
  const metadataReader = reader();
  const { metadata } = metadataReader.read(readOf());
  metadataReader.identityOf(metadata, readOf());
  expect(metadataReader.identityOf({ ...metadata, incarnation: "new" }, readOf()).incarnation).toBe("new");
});
