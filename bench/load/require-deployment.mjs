/**
 * Makes sure that the listed servers are one whole, existing deployment, and changes nothing on them.
 *
 * A client's first lock bootstraps empty servers. Suppose a user benchmarks only A, and later deploys on A, B
 * and C. A would then be the only member, and the application would depend on that one server.
 */
import { isNew } from "../../dist/core/admin/check-health.js";
import { isBootstrapped } from "../../dist/core/protocol/membership.js";

const IF_NEW =
  "Check the URLs, including their database and prefix. If the servers really are new, " +
  "list all of them in: node dist/bin/main.js init --backend URL ...";

/** Rejects with `NOT_READY`. A minority of the members may be down, and it resolves to their faults. */
export async function requireDeployment(locker) {
  const backends = await locker.admin.checkHealth();
  const problem = problemOf(backends, locker.status().servers);
  const faults = backends.flatMap((backend) => faultOf(backend) ?? []);
  if (problem === undefined) return faults;
  throw Object.assign(new Error([...faults, problem].join("\n")), { code: "NOT_READY" });
}

function problemOf(backends, membership) {
  if (backends.some(({ capabilities }) => capabilities.inProcess))
    return "An in-process backend has no server to measure";
  if (backends.every(needsNoMembership)) return undefined;
  if (backends.every(isNew)) return `The benchmark never sets up servers. ${IF_NEW}`;

  const faulty = backends.filter((backend) => faultOf(backend) !== undefined);
  const hasQuorum = membership !== undefined && backends.length - faulty.length >= membership.quorum;
  if (membership !== undefined && backends.length !== membership.count) {
    return `The membership has a size of ${membership.count}, but you listed ${backends.length}. List exactly its members`;
  }
  if (!hasQuorum || !isBootstrapped(membership) || !faulty.every(isMemberThatIsDown)) {
    return "These servers aren't ready. Check the URLs, or run: node dist/bin/main.js check --backend URL ...";
  }
  return undefined;
}

function faultOf(health) {
  const { backend, status, isCurrent, isMember, sameServerAs } = health;
  if (status.kind === "fault") return status.error.message;
  if (isNew(health)) return `${backend} is empty`;
  if (sameServerAs.length > 0) return `${backend} is the same server as ${sameServerAs[0]}`;
  if (status.reply.kind === "quarantined") return `${backend} is quarantined`;
  return isCurrent && isMember ? undefined : `${backend} is not a current member`;
}

/** True for a Redis Cluster that responds. */
function needsNoMembership({ status, capabilities }) {
  return status.kind === "reply" && capabilities.decidesAlone;
}

function isMemberThatIsDown({ isMember, latencyMs }) {
  return isMember && latencyMs === undefined;
}
