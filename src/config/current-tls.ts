/**
 * Keeps TLS settings in step with their files. Agents renew a certificate before it expires, and an open
 * connection hides the expiry. A process that had read its files only once would be locked out at the
 * server's next restart.
 */
import { readFileSync } from "node:fs";
import { createSecureContext } from "node:tls";
import { isDeepStrictEqual } from "node:util";
import type { TlsFiles, TlsSettings } from "./schema.js";

/**
 * Returns settings whose `ca`, `cert` and `key` are getters. Adapters read their client's settings for each
 * connection.
 */
export function currentTls(first: TlsSettings, files: TlsFiles): TlsSettings {
  let known = first;
  const current = { ...first };
  for (const name of Object.keys(files) as (keyof TlsFiles)[]) {
    Object.defineProperty(current, name, { get: () => (known = renewed(known, files))[name] });
  }
  return current;
}

/**
 * Like `{ ...others, ...tls }`, which would replace the getters of {@link currentTls} with today's values.
 */
export function withTls<Others extends object>(others: Others, tls: TlsSettings): Others & TlsSettings {
  return Object.defineProperties({ ...others }, Object.getOwnPropertyDescriptors(tls));
}

function renewed(known: TlsSettings, files: TlsFiles): TlsSettings {
  try {
    const contents = Object.entries(files).map(([name, path]) => [name, readFileSync(path, "utf8")] as const);
    const found = { ...known, ...Object.fromEntries(contents) };
    if (isDeepStrictEqual(found, known) || !contents.every(([, text]) => text.includes("-----END ")))
      return known;
    // This throws if the key doesn't match the certificate.
    createSecureContext(found);
    return found;
  } catch {
    // The agent may be halfway through its files, and the previous ones are still valid then.
    return known;
  }
}
