/** What the holders write to, behind one of the production guards. */
import type { IncomingMessage, ServerResponse } from "node:http";
import { fencingHeaders, httpGuard, type HttpGuardOptions } from "../../../src/guard/http.js";
import { memoryGuard } from "../../../src/guard/memory.js";
import { StaleTokenError } from "../../../src/index.js";
import type { History } from "../history.js";
import type { Guard } from "../scenario.js";

export type Resource = (lease: { readonly key: string; readonly token: number }) => void;

export function createResource({ scenario: { guard }, writes }: History): Resource {
  const { marks, check } = memoryGuard();
  if (guard === undefined) {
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

  const options: Record<Guard, HttpGuardOptions> = {
    http: { marks },
    "http with keyOf": { marks, keyOf: (_, url) => decodeURIComponent(url.pathname.slice(1)) },
    "http with keyOf for other paths": { marks, keyOf: () => undefined },
    "http with remote marks": { marks: { advance: async (lease) => marks.advance(lease) } },
  };
  const { middleware } = httpGuard(options[guard]);
  return (lease) => {
    const named = Object.entries(fencingHeaders(lease)).map(([name, value]) => [name.toLowerCase(), value]);
    const request = { url: `/${encodeURIComponent(lease.key)}`, headers: Object.fromEntries(named) };
    const response = { setHeader: () => undefined, end: () => writes.push({ ...lease, isAccepted: false }) };
    middleware(request as IncomingMessage, response as unknown as ServerResponse, (error) =>
      writes.push({ ...lease, isAccepted: error === undefined }),
    );
  };
}
