/** Ownership, expiry and tokens on the README's servers. `../conformance.test.ts` has the whole suite, for every store. */
import { describe } from "vitest";
import { acquireCases } from "../../../src/testing/conformance/acquire-cases.js";
import { expiryCases } from "../../../src/testing/conformance/expiry-cases.js";
import { ownerCases } from "../../../src/testing/conformance/owner-cases.js";
import { staleReleaseCases } from "../../../src/testing/conformance/stale-release-cases.js";
import { tokenCases } from "../../../src/testing/conformance/token-cases.js";
import { itPassesCases } from "../every/conformance.js";
import { describeStore, storesOf } from "../every/store.js";

const CASES = [...acquireCases, ...ownerCases, ...staleReleaseCases, ...expiryCases, ...tokenCases];

const stores = await storesOf(["redis", "etcd", "memcached"]);
/** The adapters as a plain URL opens them, on the servers of `npm test`. */
const chosen = stores.filter(({ kind, variant, only }) =>
  kind === "redis" ? variant === "volatile" : only === undefined,
);

describe.concurrent("on real servers,", async () => {
  for (const store of chosen)
    await describeStore(store, "conformance", () => void itPassesCases(store, CASES));
});
