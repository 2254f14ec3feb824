/**
 * The conditions of every write, on one server of each kind. A volatile Redis has conditions that a durable
 * one lacks.
 */
import { describe } from "vitest";
import { describeWithServer } from "../tools/servers/needs.js";
import { itChecksConditions } from "./every/conditions.js";
import { itReportsConflicts } from "./every/conflicts.js";
import { testOnOwnServer } from "./every/scene.js";
import { chosenStores } from "./every/store.js";

const stores = await chosenStores();
for (const store of stores) {
  if (store !== stores.find(({ kind }) => kind === store.kind) && store.variant !== "volatile") continue;

  const title = `${store.kind}: conditions${store.variant === undefined ? "" : `, ${store.variant}`}`;
  const define = (): void => {
    const test = testOnOwnServer(store);
    // For these stores, `core/conformance` does that.
    if (store.isCore !== true) itReportsConflicts(test, store);
    itChecksConditions(test, store);
  };
  if (store.server === undefined) describe(title, define);
  else await describeWithServer(store.server, title, define);
}
