/** Lists a backend's job records without reading any, which takes no code of jobs. */
import type { LockerCore } from "../core.js";
import type { Endpoint } from "../endpoint/endpoint.js";
import { pagesOn } from "./query.js";

/** Rejects with the backend's fault, or with `CLOSED`. */
export async function jobNamesOn(core: LockerCore, endpoint: Endpoint): Promise<readonly string[]> {
  const names: string[] = [];
  for await (const page of pagesOn(core, endpoint, (session, request) => session.jobTexts.list(request))) {
    names.push(...page);
  }
  return names;
}
