import { hash } from "node:crypto";

/**
 * The first eight hex digits of the SHA-256. This is part of the stored format: all clients must derive the
 * same ids for members, deployments and membership changes.
 */
export function shortHash(text: string): string {
  return hash("sha256", text, "hex").slice(0, 8);
}
