import { itRunsRecipes } from "../every/recipes.ts";
import { describeStore, nightlyStores } from "../every/store.ts";

for (const store of await nightlyStores("recipes")) {
  await describeStore(store, "recipes", () => itRunsRecipes(store));
}
