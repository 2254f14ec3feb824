/** Ownership, expiry and tokens on the README's servers. `../conformance.test.ts` has the other cases and stores. */
import { describe } from "vitest";
import { CORE_CASES, itPassesCases } from "../every/conformance.js";
import { describeStore, storesOf } from "../every/store.js";

const stores = (await storesOf(["redis", "etcd", "memcached"])).filter(({ isCore }) => isCore === true);

describe.concurrent("on real servers,", async () => {
  for (const store of stores)
    await describeStore(store, "conformance", () => void itPassesCases(store, CORE_CASES));
});
