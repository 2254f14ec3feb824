import { describe } from "vitest";
import { itRunsRecipes, itRunsRecipesOn } from "./every/recipes.js";
import { allStores, dayStores, describeStore } from "./every/store.js";

for (const store of await dayStores("recipes")) {
  await describeStore(store, "recipes", () => itRunsRecipes(store));
}

const stores = await allStores();
const mixed = ["redis", "postgres", "sqlite"].flatMap(
  (name) => stores.find(({ kind }) => kind === name) ?? [],
);
describe("a mixed quorum: recipes", () => itRunsRecipesOn(mixed));
