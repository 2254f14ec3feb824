/** Follows the commands of the README and the start page, in a fresh clone and an empty folder. */
import { cpSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { resolveServer } from "../../../scripts/servers.mjs";
import { freePort } from "../../support/servers/free-port.js";
import { describeWithAllServers } from "../../support/servers/needs.js";
import { startServer } from "../../support/servers/start-server.js";
import { blocksOf, QUORUM } from "../first-pages.js";
import { root } from "../installed.js";
import { newcomer } from "../newcomer.js";

const PROGRAMS = ["redis-server", "etcd", "memcached"];
const FIRST_LOCK = /^Holding report:daily, with fencing token \d+$/m;

await describeWithAllServers([...QUORUM, "postgres"], "from a fresh clone,", () => {
  test("the README leads to a guarded write", async () => {
    const { clone, project, commandsOf, shell } = await setUp();
    const [install, inMemory, inClone = "", onServers = "", deposit, ...unread] = commandsOf("README.md");
    const [, , withDocker = "", withoutDocker = ""] = commandsOf("docs/start.md");
    expect(unread).toEqual([]);
    expect(onServers).toContain(withDocker);
    saveFirstProgram("README.md", project);

    const steps = [install, inMemory, onServers.replace(withDocker, withoutDocker), deposit];
    const output = await shell(steps.join("\n"));
    expect(output.match(new RegExp(FIRST_LOCK, "gm"))).toHaveLength(3);
    expect(output).toMatch(/^Added 20 to 100, with token \d+$/m);
    // The second line runs the quick tests, as CI does.
    expect(await shell(`cd ${clone}\n${inClone.split("\n")[0]}`)).toContain("but is rejected");
  });

  test("the start page leads to a rejected stale write", async () => {
    const { project, commandsOf, shell } = await setUp();
    const [install, inMemory, withDocker, servers, backends, stale, ...unread] = commandsOf("docs/start.md");
    expect(unread).toEqual([]);

    cpSync(`${root}examples/start`, project, { recursive: true });
    saveFirstProgram("docs/start.md", project);

    const output = await shell(`
      ${install}
      ${inMemory}
      test -f ${/\S+\.yaml/.exec(withDocker ?? "")?.[0]}
      ${servers}
      ${backends}
      ${stale}
      kill $!
      node stale.js
      quorum-lock check || true
    `);
    expect(output).toMatch(FIRST_LOCK);
    expect(output).toMatch(/^STALE_TOKEN$.*^STALE_TOKEN$.*ECONNREFUSED/ms);
  });
});

function saveFirstProgram(page: string, project: string): void {
  writeFileSync(join(project, "first-lock.mjs"), blocksOf(page, "js", [])[0] ?? "");
}

/** A user without Docker, who has installed the backends and has an empty database. */
async function setUp() {
  const { clone, project, shell } = await newcomer();
  const ports = [await freePort(), await freePort(), await freePort()];
  const postgres = await startServer("postgres");
  onTestFinished(() => postgres.stop());
  await installServersIn(dirname(project));

  const profile = `
    PATH=${dirname(project)}:$PATH
    export DATABASE_URL=${postgres.url} ETCD_LISTEN_PEER_URLS=http://127.0.0.1:0
    export ETCD_{LISTEN,ADVERTISE}_CLIENT_URLS=http://127.0.0.1:${ports[1]}
    trap 'jobs -pr | xargs -r kill -9' EXIT
  `;
  const commandsOf = (page: string): readonly string[] =>
    blocksOf(page, "sh", ports).map((code) => code.replaceAll("/path/to/quorum-lock", clone));
  return {
    clone,
    project,
    commandsOf,
    shell: (commands: string) => shell(profile + commands),
  };
}

async function installServersIn(folder: string): Promise<void> {
  for (const [i, name] of QUORUM.entries()) {
    const server = await resolveServer(name);
    if ("missing" in server) throw new Error(server.missing);
    const command = [server.command, ...server.args].map((word) => `'${word}'`).join(" ");
    writeFileSync(join(folder, PROGRAMS[i] ?? ""), `#!/bin/sh\nLC_ALL=C exec ${command} "$@"\n`, {
      mode: 0o755,
    });
  }
}
