/** Reads a member's storage quota. Before etcd 3.6, only the metrics page on its client port shows it. */
import * as http from "node:http";
import * as https from "node:https";
import { text } from "node:stream/consumers";
import { fieldOf } from "../shared/field-of.js";
import type { EtcdLike } from "./client.js";
import { optionsOf } from "./internals.js";
import { hostsOf, nodeOf, usesTls } from "./settings.js";

/** Half of what the whole health check may take. */
const TIMEOUT_MS = 1_000;

/** `client` has a single host. Resolves to undefined if the page shows no quota. */
export async function readQuotaBytes(client: EtcdLike): Promise<number | undefined> {
  const { host, port } = nodeOf(hostsOf(client)[0] ?? "");
  const [scheme, { get }] = usesTls(client) ? ["https", https] : ["http", http];
  const options = { ...tlsOptionsOf(client), agent: false, signal: AbortSignal.timeout(TIMEOUT_MS) };
  const page = await new Promise<string>((resolve, reject) => {
    get(`${scheme}://${host}:${port}/metrics`, options, (response) => resolve(text(response))).on(
      "error",
      reject,
    );
  });

  const bytes = Number(/^etcd_server_quota_backend_bytes (.+)$/m.exec(page)?.[1]);
  return bytes > 0 ? bytes : undefined;
}

function tlsOptionsOf(client: EtcdLike): object {
  const { credentials, grpcOptions } = optionsOf(client);
  return {
    ca: fieldOf(credentials, "rootCertificate"),
    cert: fieldOf(credentials, "certChain"),
    key: fieldOf(credentials, "privateKey"),
    servername: fieldOf(grpcOptions, "grpc.ssl_target_name_override"),
  };
}
