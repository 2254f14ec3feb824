// Certificates for locks.internal. They are valid for a hundred years, and their authority's key was deleted.
import { once } from "node:events";
import { chmodSync, chownSync, cpSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { Worker } from "node:worker_threads";
import pg from "pg";
import type { RunningServer } from "./running-server.js";

/** The path of a file such as "ca.pem". */
export function certificate(name: string): string {
  return fileURLToPath(new URL(`./certificates/${name}`, import.meta.url));
}

/**
 * A proxy that requires a client certificate. It has a thread of its own, so it works while a test blocks.
 */
export async function startTlsProxy(
  targetPort: number,
): Promise<{ readonly port: number; stop(): Promise<unknown> }> {
  const [ca, cert, key] = ["ca.pem", "server.pem", "server.key"].map((name) =>
    readFileSync(certificate(name), "utf8"),
  );
  const thread = new Worker(new URL("tls-proxy.mjs", import.meta.url), {
    workerData: { targetPort, ca, cert, key },
  });
  const [port] = (await once(thread, "message")) as [number];
  return { port, stop: () => thread.terminate() };
}

/** From now on, the server only accepts connections with TLS. */
export async function requirePostgresTls(
  server: RunningServer,
  { needsClientCertificate = false } = {},
): Promise<void> {
  const data = join(server.dir, "data");
  const { uid, gid } = statSync(data);
  for (const name of ["server.key", "server.pem", "ca.pem"]) {
    cpSync(certificate(name), join(data, name));
    chownSync(join(data, name), uid, gid);
    chmodSync(join(data, name), 0o600);
  }
  writeFileSync(
    join(data, "pg_hba.conf"),
    `hostssl all all all trust${needsClientCertificate ? " clientcert=verify-ca" : ""}\n`,
  );

  const admin = new pg.Client(server.url);
  await admin.connect();
  const settings = {
    ssl_cert_file: "server.pem",
    ssl_key_file: "server.key",
    ssl_ca_file: "ca.pem",
    ssl: "on",
  };
  for (const [name, value] of Object.entries(settings))
    await admin.query(`ALTER SYSTEM SET ${name} = '${value}'`);
  await admin.query("SELECT pg_reload_conf()");
  await admin.end();
}
