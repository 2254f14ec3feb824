import type { Lease } from "quorum-lock";
import { fencingHeaders } from "quorum-lock/guard/http";

export async function send(lease: Lease, method: string, url: string, body?: string) {
  const response = await fetch(url, { method, body, headers: fencingHeaders(lease) });
  if (!response.ok) throw new Error(`the server responded with ${response.status}`);
  return response.text();
}
