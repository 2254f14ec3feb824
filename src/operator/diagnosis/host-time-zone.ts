import { realpathSync } from "node:fs";

/** The IANA name of this host's time zone; undefined if it has none. */
export function hostTimeZone(): string | undefined {
  const { timeZone } = Intl.DateTimeFormat().resolvedOptions() as { timeZone?: string };
  if (timeZone !== undefined && timeZone !== "Etc/Unknown") return timeZone;

  // Node does not know the name of a zone that is given as a file, as in TZ=:/etc/localtime.
  try {
    return /\/zoneinfo\/(.+)$/.exec(realpathSync((process.env["TZ"] ?? "").replace(/^:/, "")))?.[1];
  } catch {
    // TZ is not a file path either.
    return undefined;
  }
}
