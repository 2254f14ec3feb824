/** Constructors for the findings of a health check. */
import type { Finding } from "../../core/store/backend.js";

/**
 * From this share of its limit, a server's storage is a problem, so that `check` fails while locks still
 * work.
 */
export const NEARLY_FULL = 0.8;

export function good(topic: Finding["topic"], text: string): Finding {
  return { level: "good", topic, text };
}

export function warning(topic: Finding["topic"], text: string, remedy: string): Finding {
  return { level: "warning", topic, text, remedy };
}

/** Only a warning, because some providers hide a setting from every user. */
export function unread(topic: Finding["topic"], text: string, remedy: string): Finding {
  return { ...warning(topic, text, remedy), isUnread: true };
}

export function problem(topic: Finding["topic"], text: string, remedy: string): Finding {
  return { level: "problem", topic, text, remedy };
}

/** `needed` is the oldest supported version. */
export function versionFinding(product: string, version: string, needed: string): Finding {
  const server = `${product} ${version}`;
  const isSupported = version.localeCompare(needed, undefined, { numeric: true }) >= 0;
  if (isSupported) return good("version", server);
  return problem("version", `${server} is too old`, `upgrade to ${product} ${needed} or later`);
}
