/**
 * An adapter for object stores with conditional writes (If-Match, If-None-Match), such as S3.
 *
 * It reports no `serverId`, so a bucket that is listed twice goes undetected. A lifecycle rule may delete the
 * objects under `locks/` once they haven't been written for `tokenRetentionMs` plus your longest TTL. It must
 * cover nothing else: deleting `meta` looks like a total data loss.
 */
import { BackendError, type Backend } from "quorum-lock";
import {
  addressOf,
  formatRecord,
  serverAt,
  type Store,
  type StoreState,
  type Swapped,
} from "quorum-lock/adapter";

const DEADLINE_MS = 10_000;

export function objectStore(bucket: string, { name = bucket }: { readonly name?: string } = {}): Backend {
  const pathOf = (key: string): string => `locks/${Buffer.from(key).toString("base64url")}`;
  const fault = (
    code: "BACKEND_TIMEOUT" | "BACKEND_REFUSED",
    detail: string,
    cause?: unknown,
  ): BackendError => new BackendError(code, { backend: name, detail }, cause);

  async function send(path: string, init: RequestInit = {}): Promise<Response> {
    const signal = AbortSignal.timeout(DEADLINE_MS);
    const response = await fetch(`${bucket}/${path}`, { ...init, signal }).catch((error: unknown) => {
      throw fault(
        "BACKEND_TIMEOUT",
        `no response to ${path} (the server may still execute the request)`,
        error,
      );
    });
    if (response.ok || response.status === 404 || response.status === 412) return response;
    throw fault("BACKEND_REFUSED", `it responded with ${response.status} to ${path}`);
  }

  async function get(path: string): Promise<{ object?: { value: string; version: string }; nowMs: number }> {
    const response = await send(path);
    const nowMs = Date.parse(response.headers.get("date") ?? "");
    if (response.status === 404) return { nowMs };
    return { nowMs, object: { value: await response.text(), version: response.headers.get("etag") ?? "" } };
  }

  async function put(path: string, text: string, seen: string | undefined): Promise<Swapped> {
    const condition: Record<string, string> =
      seen === undefined ? { "If-None-Match": "*" } : { "If-Match": seen };
    const { ok } = await send(path, { method: "PUT", body: text, headers: condition });
    return ok ? "written" : "conflict";
  }

  async function readMetadata(): Promise<StoreState<string>> {
    const { object, nowMs } = await get("meta");
    // The clock shows whole seconds.
    const now = { atLeastMs: nowMs, atMostMs: nowMs + 1_000 };
    return { now, wall: now, metadata: object, origin: "", serverId: "" };
  }

  const store: Store<string> = {
    async read(names) {
      // Read the records first, so they can never belong to a later incarnation than the metadata record.
      const found = await Promise.all(names.map(async (key) => (await get(pathOf(key))).object));
      return { ...(await readMetadata()), found };
    },
    async write([write], { seen, underMetadata }) {
      const [path, text] = [pathOf(write.name), formatRecord(write.name, write.value)];
      const outcome = await put(path, text, write.version);
      if (outcome === "conflict" || !underMetadata) return [outcome];
      if ((await readMetadata()).metadata?.version === seen.metadata?.version) return ["written"];
      // "conflict" promises that nothing was written, so the previous lock is restored.
      const { object } = await get(path);
      const before = formatRecord(write.name, seen.key?.value ?? { ...write.value, lock: undefined });
      if (object?.value === text) await put(path, before, object.version);
      return ["conflict"];
    },
    swapMetadata: (text, seen) => put("meta", text, seen),
    async list() {
      throw new BackendError("BACKEND_UNSUPPORTED", { backend: name, detail: "it can't list keys" });
    },
    checkHealth: async () => ({
      server: "object store",
      wallMs: (await readMetadata()).now.atLeastMs,
      findings: [],
    }),
    close: async () => undefined,
    metadataLocation: { description: "the object meta" },
  };

  const { hostname, port, protocol, pathname } = new URL(bucket);
  const server = serverAt({ host: hostname, port: Number(port || (protocol === "https:" ? 443 : 80)) });
  return {
    kind: "object-store",
    name,
    address: addressOf({ server, namespace: [pathname] }),
    capabilities: {
      earlyByMs: 0,
      lateByMs: 2_001, // up to a second when the expiry is written, and another when it is checked
      expiryClock: "wall",
      durable: true,
      lists: false,
      acquireRoundTrips: 4,
    },
    client: new URL(bucket),
    open: () => store,
  };
}
