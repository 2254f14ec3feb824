/**
 * The data folder of a new PostgreSQL. initdb takes most of the time of a start, so it runs once and its
 * result is copied. Every copy gets its own system identifier, because the adapter tells servers apart by it.
 */
// @ts-check
import { execFile } from "node:child_process";
import { randomBytes } from "node:crypto";
import { existsSync } from "node:fs";
import { open, readdir, readFile, rm } from "node:fs/promises";
import { dirname, join } from "node:path";
import { promisify } from "node:util";
import { placeFolder, withScratch } from "../../../scripts/servers/place-folder.mjs";

const run = promisify(execFile);
const initTimeoutMs = 60_000;
const initArgs = ["-A", "trust", "-U", "postgres", "-E", "UTF8", "--no-locale", "--no-sync"];
/** Of the system identifier in the first page of a WAL file (XLogLongPageHeaderData). */
const walIdentifierOffset = 24;

/**
 * Replaces `data` by a freshly initialized data folder.
 * @param {string} data
 * @param {{ template: string, initdb: string, env: NodeJS.ProcessEnv, uid: number | undefined }} how
 *   `template` is made if it is missing
 */
export async function newPostgresData(data, { template, initdb, env, uid }) {
  await rm(data, { recursive: true, force: true });
  if (existsSync(template)) {
    await copy(template, data);
    await renewIdentifier(data);
    return;
  }
  const as = uid === undefined ? {} : { uid, gid: uid };
  await run(initdb, ["-D", data, ...initArgs], { cwd: dirname(data), timeout: initTimeoutMs, env, ...as });
  await withScratch(dirname(template), async (scratch) => {
    await copy(data, join(scratch, "data"));
    await placeFolder(join(scratch, "data"), template);
  });
}

/** With owners and modes, which PostgreSQL checks. @param {string} from @param {string} to */
async function copy(from, to) {
  await run("cp", ["-a", from, to], { timeout: initTimeoutMs });
}

/** It is stored in the control file and in every WAL file. @param {string} data */
async function renewIdentifier(data) {
  const identifier = randomBytes(8);
  const controlFile = join(data, "global", "pg_control");
  const control = await readFile(controlFile);
  const checksumOffset = checksumOffsetIn(control);
  identifier.copy(control, 0);
  control.writeUInt32LE(crc32c(control.subarray(0, checksumOffset)), checksumOffset);
  await overwrite(controlFile, { bytes: control, offset: 0 });
  const wal = join(data, "pg_wal");
  for (const name of await readdir(wal)) {
    if (!/^[0-9A-F]{24}$/.test(name)) continue;
    await overwrite(join(wal, name), { bytes: identifier, offset: walIdentifierOffset });
  }
}

/** @param {string} path @param {{ bytes: Buffer, offset: number }} what */
async function overwrite(path, { bytes, offset }) {
  const file = await open(path, "r+");
  await file.write(bytes, 0, bytes.length, offset);
  await file.close();
}

/** The checksum covers all that precedes it. Its place depends on the version. @param {Buffer} control */
function checksumOffsetIn(control) {
  for (let offset = 8; offset < 512; offset += 4) {
    if (control.readUInt32LE(offset) === crc32c(control.subarray(0, offset))) return offset;
  }
  throw new Error("pg_control has no checksum where it is expected");
}

/** CRC-32 with the polynomial of Castagnoli; Node has only the one of zlib. @param {Buffer} bytes */
function crc32c(bytes) {
  let crc = ~0;
  for (const byte of bytes) {
    crc ^= byte;
    for (let bit = 0; bit < 8; bit++) crc = (crc >>> 1) ^ (crc & 1 ? 0x82f63b78 : 0);
  }
  return ~crc >>> 0;
}
