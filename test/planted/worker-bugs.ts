/** Bugs in how the renewal worker outlasts a deployment. `nightly/worker-rules.test.ts` looks for each. */
import type { Edit } from "./edit.js";

const PRELOADER = "src/core/locker/renewal-worker/preloader";

/** `test` is part of the title of the test that must fail. */
export const WORKER_BUGS: Readonly<Record<string, Edit & { readonly test: string }>> = {
  "a long lease loads nothing": {
    file: PRELOADER,
    find: "earlier.get(owner) ?? now",
    put: "now",
    test: "loads each locker once",
  },
  "a failed load counts as a success": {
    file: PRELOADER,
    find: "if (await this.#load(locker))",
    put: "await this.#load(locker);",
    test: "tries again after a pause",
  },
  "a failed open is remembered for the whole block": {
    file: "src/core/locker/renewal-worker/worker-extender",
    find: "this.#open.delete(locker);",
    put: "void 0;",
    test: "times to open a locker",
  },
  "a failed worker isn't replaced": {
    file: "src/core/locker/renewal-worker/renewal-worker",
    find: "this.#replaceAt <= at",
    put: "false",
    test: "is replaced under a held lease",
  },
  "a running worker gets no lease while files are missing": {
    file: "src/core/locker/renewal-worker/renewal-worker",
    find: "obstacle !== undefined && this.#worker === undefined",
    put: "obstacle !== undefined",
    test: "if the release is deleted",
  },
};
