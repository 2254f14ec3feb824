/** The health check for ZooKeeper. */
import { connect } from "node:net";
import { text } from "node:stream/consumers";
import type { HealthCheck, Finding } from "../../core/store/backend.js";
import type { ClockReading } from "../../core/protocol/time.js";
import { good, problem, unread } from "../shared/findings.js";

/** Two round trips to a distant server, and yet half of what the whole health check may take. */
const ASK_TIMEOUT_MS = 1_000;

/**
 * Uses the four-letter command `srvr`, which is allowed by default. `wall` is undefined for an unused server,
 * because only a write reveals the clock.
 */
export async function checkHealth(
  peer: { readonly host: string; readonly port: number } | undefined,
  wall: ClockReading | undefined,
): Promise<HealthCheck> {
  const said = peer === undefined ? "" : await srvr(peer);
  const version = /^Zookeeper version: (\d+\.\d+\.\d+)/m.exec(said)?.[1];
  const mode = /^Mode: (\S+)/m.exec(said)?.[1];
  return {
    server: version === undefined ? "ZooKeeper" : `ZooKeeper ${version}`,
    wallMs: wall?.atLeastMs,
    findings: [roleOf(mode)],
  };
}

function roleOf(mode: string | undefined): Finding {
  if (mode === undefined)
    return unread("role", "its mode could not be read", "allow srvr in 4lw.commands.whitelist");
  if (mode !== "read-only") return good("role", mode);
  return problem(
    "role",
    "read-only: it has lost contact with its ensemble",
    "start a majority of its servers",
  );
}

/** Resolves to the response, or to "" if there is none in time. */
function srvr(peer: { readonly host: string; readonly port: number }): Promise<string> {
  const socket = connect({ ...peer, signal: AbortSignal.timeout(ASK_TIMEOUT_MS) });
  socket.write("srvr");
  return text(socket).catch(() => "");
}
