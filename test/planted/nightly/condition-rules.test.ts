/** Removes each condition from the adapters and the guards, and expects the test that needs it to fail. */
import { join } from "node:path";
import { expect, test, vi } from "vitest";
import { CONDITION_BUGS } from "../condition-bugs.js";
import { failedWith } from "../run-planted.js";

vi.setConfig({ maxConcurrency: 3 });

test.concurrent.for(Object.entries(CONDITION_BUGS))(
  "a test in CI notices this bug: %s",
  async ([
    ,
    {
      needs: [file, title],
      ...edit
    },
  ]) => {
    const pattern = title.replace(/[$()*+.?[\\\]^{|}]/g, "\\$&");
    const only = [join("test/stores", `${file}.test.ts`), `--testNamePattern=${pattern}`, "--bail=1"];
    const [, kind = ""] = /^src\/(?:backends|guard)\/([\w-]+)/.exec(edit.file) ?? [];

    expect(await failedWith([edit], only, { QL_KIND: kind })).not.toEqual([]);
  },
);
