/**
 * The cases, by name. Each is the function of that name in `cases/FILE.mjs`, and fills one table in the docs.
 */
export const CASES = {
  latency: { file: "latency", about: "what a free lock adds to a request, beside other libraries" },
  network: { file: "latency", about: "the same on three Redis servers, with a round trip of 1 ms" },
  features: { file: "features", about: "every feature and the CLI at two sizes, beside an alternative" },
  manyKeys: { file: "many-keys", about: "what a key costs in a call that locks up to 1,000 of them" },
  traffic: { file: "traffic", about: "waits and refusals on busy locks of each kind" },
  stores: { file: "stores", about: "round trips and rate on each store, beside its own locks" },
  mixedOperations: { file: "mixed", about: "acquire, extend and release on Redis, etcd and memcached" },
  mixedQuorum: { file: "mixed", about: "those three as one quorum, healthy and with each one down" },
  slowdowns: { file: "slowdowns", about: "slow commits and slow networks (needs Linux and a C compiler)" },
  overload: { file: "overload", about: "ten and a hundred hosts on an overloaded server, in virtual time" },
  costs: { file: "costs", about: "an idle spell, held leases on the mixed quorum, promise hooks" },
  storage: { file: "storage", about: "the bytes that a lock leaves on Redis, etcd and memcached" },
  guards: { file: "guards", about: "what a fencing guard adds to a write" },
};
