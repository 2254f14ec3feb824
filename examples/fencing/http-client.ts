import type { Lease } from "quorum-lock";
import { fencingHeaders, fromProblem } from "quorum-lock/guard/http";

export async function send(lease: Lease, method: string, url: string, body?: string) {
  const response = await fetch(url, { method, body, headers: fencingHeaders(lease) });
  if (response.ok) return response.text();
  const problem: unknown = await response.json().catch(() => undefined);
  throw fromProblem(problem, lease) ?? new Error(`the server responded with ${response.status}`);
}
