import { expect, test } from "vitest";
import { createStatsFilter } from "../../../../src/backends/memcached/stats-filter.js";

const [GET, STAT] = [0x00, 0x10];

function packet(opcode: number, key: string, value: string): Buffer {
  const header = Buffer.alloc(24);
  header.writeUInt8(0x81, 0);
  header.writeUInt8(opcode, 1);
  header.writeUInt16BE(key.length, 2);
  header.writeUInt32BE(key.length + value.length, 8);
  return Buffer.concat([header, Buffer.from(key + value)]);
}

test("drops unused statistics and nothing else, however the bytes are split", () => {
  const [uptime, end, item] = [packet(STAT, "uptime", "7"), packet(STAT, "", ""), packet(GET, "k", "{}")];
  const sent = Buffer.concat([packet(STAT, "threads", "4"), uptime, packet(STAT, "tame", "1"), end, item]);

  for (let size = 1; size <= sent.length; size++) {
    const filter = createStatsFilter();
    const passed: Buffer[] = [];
    for (let at = 0; at < sent.length; at += size) passed.push(filter(sent.subarray(at, at + size)));
    expect(Buffer.concat(passed)).toEqual(Buffer.concat([uptime, end, item]));
  }
});

test("passes on a statistic that lacks the name which its header announces", () => {
  const malformed = packet(STAT, "", "");
  malformed.writeUInt16BE(3, 2);
  expect(createStatsFilter()(malformed)).toEqual(malformed);
});
