/**
 * The samples in `../format/`. Each shows everything on one server, with placeholders for what differs
 * between runs:
 *
 * - `<ms+1h>`: an hour from now, on one of the clocks in {@link placeholdersOf}.
 * - `<origin>`: the server's own id.
 * - `<port>` and `<dir>`: where the server listens, and where it keeps its files.
 * - `<random>`: a random id.
 * - `<seal>`: at the end of a path, a hash of the value at its parent.
 */
import { hash } from "node:crypto";
import type { CheckedLease } from "../../../../src/guard/shared/lease.js";
import type { After, Running } from "./store.js";

/** By key, path or table. */
export type Data<Value = unknown> = Readonly<Record<string, Value>>;

/**
 * Reads and writes a whole server with its driver alone. It must not use the adapter, or it would follow a
 * rename.
 */
export interface RawServer<Value = unknown> {
  readonly origin?: string;
  /** For a store that expires locks by the uptime of its process or its host. */
  readonly uptimeMs?: number;
  load(data: Data<Value>): Promise<unknown>;
  dump(): Promise<Data<Value>>;
  /** For a store with a guard: what an application sets up once, and one guarded operation. */
  readonly guard?: { setUp?(): Promise<unknown>; pass(lease: CheckedLease): Promise<unknown> };
}

export type OpenRaw<Value = unknown> = (server: Running, after: After) => Promise<RawServer<Value>>;

/** An SQL table. */
export interface Table {
  readonly columns: readonly string[];
  readonly rows: readonly Data[];
}

export const HOUR_MS = 3_600_000;
const TIME = /(?<![\w~.-])(\d{4}-\d\d-\d\d \d\d:\d\d:\d\d|\d{7,})(\.\d+)?\b/g;
const RANDOM_ID = /^[\da-f-]{32,36}$/;

/** `fill` replaces the placeholders with values, and `mask` does the reverse. */
export function placeholdersOf({ origin, uptimeMs = NaN }: RawServer, { port, dir }: Running, nowMs: number) {
  const clocksAfter = (hours: number): Data<number> => {
    const ms = nowMs + hours * HOUR_MS;
    return { s: ms / 1_000, ms, us: ms * 1_000, uptime: uptimeMs + hours * HOUR_MS };
  };

  const fillTime = (_: string, clock: string, hours: string): string =>
    clock === "utc"
      ? new Date(nowMs + Number(hours) * HOUR_MS).toISOString().replace("T", " ").replace("Z", "")
      : String(Math.round(clocksAfter(Number(hours))[clock] ?? NaN));

  /** Rounds to the hour, so the speed of the host doesn't matter. */
  const maskTime = (text: string): string => {
    const isDate = text.includes(":");
    const time = isDate ? Date.parse(`${text}Z`) : Number(text);
    for (const hours of [0, 1, 2, 3]) {
      const [from, to] = [clocksAfter(hours - 0.5), clocksAfter(hours + 0.5)];
      const clock = Object.keys(from).find((name) => Number(from[name]) < time && time < Number(to[name]));
      if (clock !== undefined) return `<${isDate ? "utc" : clock}+${hours}h>`;
    }
    return text;
  };

  const names = Object.entries({
    "localhost:<port>": `localhost:${port}`,
    "<dir>": dir,
    ...(origin !== undefined && { "<origin>": origin }),
  });
  return {
    fill(sample: Data): Data {
      const data = mapTexts(sample, (text) =>
        names
          .reduce((filled, [name, value]) => filled.replaceAll(name, value), text)
          .replace(/<(\w+)\+(\d)h>/g, fillTime),
      );
      return mapPaths(data, (path) => path.replace("<seal>", sealAt(path, data)));
    },
    mask(data: Data): Data {
      return mapTexts(
        mapPaths(data, (path) => path.replace(sealAt(path, data), "<seal>")),
        (text) =>
          names
            .reduce((masked, [name, value]) => masked.replaceAll(value, name), text)
            .replace(RANDOM_ID, "<random>")
            .replace(TIME, maskTime),
      );
    },
  };
}

/** Changes every string and number, however deeply nested. */
export function mapTexts(data: Data, change: (text: string) => string): Data {
  return JSON.parse(JSON.stringify(data), (_, value: unknown) => {
    if (typeof value !== "string" && typeof value !== "number") return value;
    const changed = change(String(value));
    return changed === String(value) ? value : changed;
  }) as Data;
}

export function mapValues<From, To>(data: Data<From>, change: (value: From, name: string) => To): Data<To> {
  return Object.fromEntries(Object.entries(data).map(([name, value]) => [name, change(value, name)]));
}

function mapPaths(data: Data, change: (path: string) => string): Data {
  return Object.fromEntries(Object.entries(data).map(([path, value]) => [change(path), value]));
}

function sealAt(path: string, data: Data): string {
  return hash("sha256", String(data[path.slice(0, path.lastIndexOf("/"))])).slice(0, 32);
}
