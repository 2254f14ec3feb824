import { expect, it } from "vitest";
import type { Read } from "../../../src/backends/shared/store.js";
import { EpochReader } from "../../../src/backends/shared/epoch-reader.js";
import { formatEpoch, parseEpoch } from "../../../src/protocol/epoch.js";
import { ANY_DEPLOYMENT } from "../locker/stage.js";

const NOW_MS = 1_000;

function reader() {
  const place = { epoch: "the row" };
  return new EpochReader({ name: "b", deployment: ANY_DEPLOYMENT, durable: true, place });
}

function look(text?: string, { origin = "here", serverId = "server" } = {}): Read<undefined> {
  const now = { atLeastMs: NOW_MS, atMostMs: NOW_MS };
  const epoch = text === undefined ? undefined : { value: text, version: undefined };
  return { now, wall: now, epoch, origin, serverId };
}

it("a missing epoch record, and one of another memory, is replaced by one with a new name", () => {
  const marks = reader();
  const [first, second] = [marks.read(look()), marks.read(look())];
  expect([first.isThere, second.isThere]).toEqual([false, false]);
  expect(first.epoch.incarnation).not.toBe(second.epoch.incarnation);
  const told = formatEpoch({ ...first.epoch, membership: "set" });
  const elsewhere = marks.read(look(told, { origin: "elsewhere" }));
  expect(elsewhere.isThere).toBe(false);
  expect(elsewhere.epoch.membership).toBe("set");
  expect(elsewhere.epoch.incarnation).not.toContain(second.epoch.incarnation.split(".").at(-1));
});

it("an epoch record of another format is refused by name, and left alone", () => {
  expect(() => reader().read(look("ql2 d.here.c0ffee 3 2 60000 1 0 -"))).toThrow(
    "was written by another version of quorum-lock",
  );
});

it("an epoch record of this memory stays, and its identity is one object while nothing changes", () => {
  const marks = reader();
  const { epoch } = marks.read(look());
  const read = marks.read(look(formatEpoch(epoch)));
  expect(read).toEqual({ epoch: parseEpoch(formatEpoch(epoch)), isThere: true });
  const identity = marks.identityOf(read.epoch, look());
  expect(identity).toEqual({ serverId: "server", incarnation: epoch.incarnation });
  expect(marks.identityOf(epoch, look())).toBe(identity);
  expect(marks.identityOf(epoch, look("", { serverId: "another" }))).toEqual({
    ...identity,
    serverId: "another",
  });
});
