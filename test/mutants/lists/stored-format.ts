/** Bugs in the checks that let two versions share the same servers. */
import { byTest, edit, editString, type Bug } from "../bug.js";

export const STORED_FORMAT_BUGS: readonly Bug[] = [
  {
    name: "Format: only votes check the metadata record's format",
    edits: [
      edit(
        "src/core/session/session-metadata",
        "if (seen.metadata !== undefined) this.#parsed(seen.metadata.value);",
        "",
      ),
    ],
    caughtBy: byTest(
      "test/unit/core/session/session.test.ts",
      "under the metadata record of a newer version",
    ),
  },
  {
    name: "Format: a lock record's unknown fields are dropped",
    edits: [edit("src/core/store/record-text", "Object.keys(unknown).length > 0", "false")],
    caughtBy: byTest("test/unit/core/session/stored-format.test.ts", "every field of a lock record"),
  },
  {
    name: "Format: a newer table is purged",
    edits: [edit("src/backends/shared/sweeper", '!hasNewerFormat((await readMetadata()) ?? "")', "true")],
    caughtBy: byTest("test/unit/backends/shared/sweeper.test.ts", "whose format it knows"),
  },
  {
    name: "Format: a Redis lock may have further fields",
    edits: [editString("src/backends/redis/lua", "'^([^|]*|)(%d+)$'", "'^(.*|)(%d+)$'", 2)],
    caughtBy: byTest("test/integration/backends/redis/scripts.slow.test.ts", "a lock with a further field"),
  },
  {
    name: "Format: the Redis keys are renamed",
    edits: [edit("src/backends/redis/keys", "`${prefix}:{:`", "`${prefix}:{.`")],
    caughtBy: byTest("test/integration/backends/format.slow.test.ts", "honors the lock"),
  },
];
