/** Which backends are down, and whether the others still form a quorum. It sends no requests. */
import type { Locker } from "../api/locker.js";
import { QuorumLocker } from "../api/quorum-locker.js";
import { formatMs } from "../config/duration.js";
import type { BackendError } from "../errors/errors.js";
import { withRemedy } from "../errors/remedies.js";
import { formatList } from "../errors/format.js";
import { elapsedMs } from "../protocol/time.js";

interface Outage {
  readonly hasQuorum: boolean;
  readonly text: string;
}

/** True if the warning names this backend and its fault, so that a command needn't repeat them. */
export function isDown(locker: Locker, backend: string): boolean {
  return faultsOf(locker).some((fault) => fault.backend === backend);
}

export function outageOf(locker: Locker): Outage | undefined {
  const { membership, system } = QuorumLocker.jobContextOf(locker).core;
  const { size, quorum } = membership;
  const faults = faultsOf(locker);
  const members = membership.listedMembers();
  const responding = members.filter(({ backend }) => !faults.some((fault) => fault.backend === backend.name));
  const quarantined = responding.filter((endpoint) => endpoint.state() === "quarantined");
  const votes = responding.length - quarantined.length;
  // A quarantine ends by itself, so it is only worth a warning while it stops locking.
  if (faults.length === 0 && votes >= quorum) return undefined;

  const counts = `${votes} of ${size} voting, ${quorum} needed`;
  const down = faults.map(({ backend }) => backend);
  const headline =
    votes < quorum
      ? `no quorum (${counts})`
      : `warning: ${formatList(down)} ${down.length === 1 ? "is" : "are"} unavailable (${counts})`;
  const causes = [
    ...quarantined.map(({ backend, quarantine }) => {
      const leftMs = elapsedMs(system.now(), quarantine?.endsAt ?? system.now());
      return `backend ${backend.name} is quarantined for ${formatMs(leftMs)}`;
    }),
    ...(members.length < size ? [`this command lists only ${members.length} of the ${size} members`] : []),
    ...faults.map(({ message }) => message),
  ];
  return { hasQuorum: votes >= quorum, text: withRemedy(`${headline}: ${causes.join("; ")}`, faults) };
}

function faultsOf(locker: Locker): readonly BackendError[] {
  const { endpoints, membership } = QuorumLocker.jobContextOf(locker).core;
  return endpoints.flatMap((endpoint) => {
    // A backend that is in service may still have rejected a single key. One that hangs while we connect is "unknown"
    // until the connect timeout, which most commands don't wait for.
    const isInService = endpoint.state() === "voting" || endpoint.state() === "quarantined";
    return membership.mismatchOf(endpoint) ?? (isInService ? undefined : endpoint.lastFault) ?? [];
  });
}
