import { hash } from "node:crypto";

/**
 * The first hex digits of the SHA-256. This is part of the stored format: all clients must derive the same
 * names for the initial members.
 */
export function shortHash(text: string, digits: number = 8): string {
  return hash("sha256", text, "hex").slice(0, digits);
}
