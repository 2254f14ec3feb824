/** Each way to install the package from a fresh clone. */
import { expect, test } from "vitest";
import manifest from "../../../package.json" with { type: "json" };
import { newcomer } from "../newcomer.js";

const LOCK = `
import { createLocker } from "quorum-lock";
import { memory } from "quorum-lock/memory";
console.log(await createLocker({ backends: [memory()] }).withLock("locked", (lease) => lease.key));
`;

const COMMIT = "git init && git add . && git -c user.name=test -c user.email=test@example.com commit -m test";

test.each([
  ["a path", "npm install $CLONE"],
  ["a path, copied for production", "NODE_ENV=production npm install --install-links --omit=dev $CLONE"],
  ["a git URL", `(cd $CLONE && ${COMMIT}); npm install git+file://$CLONE`],
  // With this shell, any script would fail.
  [
    "the tarball, without running a script",
    'npm install --script-shell=false "./$(npm pack --silent $CLONE)"',
  ],
])("the library and the command work when installed from %s", async (_, command) => {
  const { clone, shell } = await newcomer();
  await shell(`CLONE=${clone}; npm init -y; ${command}`);

  expect(await shell(`node --input-type=module -e '${LOCK}'`)).toBe("locked\n");
  expect(await shell("node_modules/.bin/quorum-lock --version")).toContain(manifest.version);
});

test("a pack that fails leaves package.json as it was", async () => {
  const { clone, shell } = await newcomer();
  const before = await shell(`cat ${clone}/package.json`);
  await expect(shell(`npm pack --pack-destination missing/folder ${clone}`)).rejects.toThrow("ENOENT");

  expect(await shell(`cat ${clone}/package.json`)).toBe(before);
});
