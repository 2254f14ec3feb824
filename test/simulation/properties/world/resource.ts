/** What the holders write to, behind the production guard. */
import { memoryGuard } from "../../../../src/guard/memory.js";
import { StaleTokenError } from "../../../../src/index.js";
import type { History } from "../history.js";

export type Resource = (lease: { readonly key: string; readonly token: number }) => void;

export function createResource({ writes }: History): Resource {
  const { check } = memoryGuard();
  return (lease) => {
    try {
      check(lease);
      writes.push({ ...lease, isAccepted: true });
    } catch (error) {
      if (!(error instanceof StaleTokenError)) throw error;
      writes.push({ ...lease, isAccepted: false });
    }
  };
}
