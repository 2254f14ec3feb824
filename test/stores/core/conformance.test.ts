/** The conformance suite on the stores that need no server other than Redis. */
import { itConforms } from "../every/conformance.ts";
import { describeStore, type Store } from "../every/store.ts";
import { stores as redis } from "../kinds/redis.ts";
import { stores as sqlite } from "../kinds/sqlite.ts";

const kinds: Readonly<Record<string, readonly Store[]>> = { redis, sqlite };
for (const [kind, stores] of Object.entries(kinds)) {
  for (const store of stores.filter(({ runs }) => runs === "core")) {
    await describeStore({ ...store, kind }, "conformance", () => itConforms(store));
  }
}
