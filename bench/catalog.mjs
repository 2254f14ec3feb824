/**
 * The cases, by name. Each is the function of that name in `cases/FILE.mjs`, and fills one table in the docs.
 */
export const CASES = {
  latency: { file: "latency", about: "what a free lock adds to a request, beside other libraries" },
  network: { file: "latency", about: "the same on three Redis servers, with a round trip of 1 ms" },
  features: { file: "features", about: "every feature and the CLI at two sizes, beside an alternative" },
  startup: { file: "latency", about: "the first lock and the memory of a new process" },
  traffic: { file: "traffic", about: "waits and refusals on busy locks of each kind" },
  faults: { file: "faults", about: "latency while one of three servers is slow or down" },
  stores: { file: "stores", about: "round trips and rate on each store, beside its own locks" },
  mixedOperations: { file: "mixed", about: "acquire, extend and release on Redis, etcd and memcached" },
  mixedQuorum: { file: "mixed", about: "those three as one quorum, healthy and with each one down" },
  slowdowns: { file: "slowdowns", about: "slow commits and slow networks (needs Linux and a C compiler)" },
  clusters: { file: "clusters", about: "the pause when a cluster loses its leader (needs Linux)" },
  operations: { file: "operations", about: "what each operation costs a Redis server" },
  leases: { file: "leases", about: "the CPU time and memory of many held leases" },
  costs: { file: "costs", about: "an idle spell, held leases on the mixed quorum, promise hooks" },
  storage: { file: "storage", about: "the bytes that a lock leaves on Redis, etcd and memcached" },
  fleetContention: { file: "fleet", about: "a hundred hosts on one key or semaphore" },
  fleetTurns: { file: "fleet", about: "what the wait queue on etcd gains and costs" },
  guards: { file: "guards", about: "what a fencing guard adds to a write" },
};
