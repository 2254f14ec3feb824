/** Follows the README in a fresh clone and an empty folder. Only the clone's path and the ports are replaced. */
import { readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { expect, test } from "vitest";
import { resolveServer } from "../../../scripts/servers.mjs";
import { freePort } from "../../tools/servers/free-port.js";
import { describeWithServer } from "../../tools/servers/needs.js";
import { root } from "../package/installed.js";
import { newcomer } from "../package/newcomer.js";

await describeWithServer("redis-7", "the README", () => {
  test("leads from a fresh clone to a guarded write under a quorum, and to jobs that run once", async () => {
    const { clone, project, shell } = await newcomer();
    const readme = await readmeFor(clone);
    // stores/several/mixed-quorum.test.ts runs the example of the mixed quorum.
    const blocks = [...readme.matchAll(/^```\w+\n(.*?)^```$/gms)]
      .map(([, code = ""]) => code)
      .filter((code) => !code.includes("memjs"));
    const [inClone = "", install = "", servers, lock = "", schedule = "", backup, ...unread] = blocks;
    // A single word, such as `init`, names a subcommand, and must not reach the shell.
    const inline = [...readme.matchAll(/\b(?:run|server with) `([^`]* [^`]*)`/gi)].map(
      ([, command]) => command,
    );
    const [runLock, stopThird, check] = inline;
    expect(unread).toEqual([]);

    // The second line runs the core tests, as CI does.
    expect(await shell(`cd ${clone}\n${inClone.split("\n")[0]}`)).toContain("but is rejected");

    await shell(install);
    writeFileSync(join(project, /Save this as `(.*?)`/.exec(readme)?.[1] ?? ""), lock);
    writeFileSync(join(project, "schedule.mjs"), schedule);
    writeFileSync(join(project, "backup.sh"), "#!/bin/sh\necho backed up\n", { mode: 0o755 });
    await installRedisIn(dirname(project));

    const output = await shell(`
      PATH=${dirname(project)}:$PATH
      trap 'kill -9 $(jobs -pr)' EXIT
      ${servers}
      ${runLock}
      ${backup}
      ${backup}
      ${check} > healthy.txt
      ${stopThird} && wait $!
      ${runLock}
      ${check} > degraded.txt || true
      mkfifo reports
      node schedule.mjs > reports &
      head -n 1 reports
    `);

    const [first, second] = [...output.matchAll(/fencing token (\d+)/g)].map(([, token]) => Number(token));
    expect(second).toBeGreaterThan(Number(first));
    expect(output.match(/backed up/g)).toHaveLength(1);
    expect(output).toContain("report for");
    expect(readFileSync(join(project, "healthy.txt"), "utf8")).not.toContain("ECONNREFUSED");
    expect(readFileSync(join(project, "degraded.txt"), "utf8")).toContain("ECONNREFUSED");
  });
});

async function readmeFor(clone: string): Promise<string> {
  const ports = new Set<number>();
  while (ports.size < 3) ports.add(await freePort());
  return readFileSync(join(root, "README.md"), "utf8")
    .replaceAll(/\b700([123])\b/g, (_, nth) => String([...ports][Number(nth) - 1]))
    .replaceAll("/path/to/quorum-lock", clone);
}

async function installRedisIn(folder: string): Promise<void> {
  const redis = await resolveServer("redis-7");
  if ("missing" in redis) throw new Error(redis.missing);
  const command = [redis.command, ...redis.args].map((word) => `'${word}'`).join(" ");
  writeFileSync(join(folder, "redis-server"), `#!/bin/sh\nLC_ALL=C exec ${command} "$@"\n`, { mode: 0o755 });
}
