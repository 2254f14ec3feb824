import { itRunsRecipes } from "../every/recipes.js";
import { describeStore, nightlyStores } from "../every/store.js";

for (const store of await nightlyStores("recipes")) {
  await describeStore(store, "recipes", () => itRunsRecipes(store));
}
