/** A file with two names has two write-ahead logs, so two processes could hold the same lock. */
import { link, mkdir, symlink } from "node:fs/promises";
import { dirname, join } from "node:path";
import { expect } from "vitest";
import { ALICE, BOB, acquire, expectFault, grant, putInService } from "../../../support/kit.js";
import { test } from "./kit.js";

test("a file with two hard links is refused under both names", async ({ path, ready, onHost }) => {
  const before = await ready(path);
  await grant(before, "k", { owner: ALICE });
  const other = join(dirname(path), "container");
  await mkdir(other);
  await link(path, join(other, "locks.db"));
  for (const name of [join(other, "locks.db"), path]) {
    await expectFault(acquire(onHost(name, {}), "k", { owner: BOB }), "BACKEND_UNSUPPORTED", /2 hard links/);
  }
  expect((await before.inspect("k")).lock, "who had it open goes on").toMatchObject({ owner: ALICE });
});

test("a symbolic link leads to the same locks", async ({ path, ready, onHost }) => {
  await grant(await ready(path), "k", { owner: ALICE });
  const other = join(dirname(path), "link.db");
  await symlink(path, other);
  expect((await acquire(onHost(other, {}), "k", { owner: BOB })).kind).toBe("held");
});

test("a file that is mounted without its folder is refused", async ({ path, onHost }) => {
  const mounted = onHost(path, { isMounted: (file) => file === path });
  await expectFault(acquire(mounted, "k"), "BACKEND_UNSUPPORTED", /mount the directory/);
  const folder = onHost(path, { isMounted: (file) => file === dirname(path) });
  await putInService(folder);
  await grant(folder, "k");
});
