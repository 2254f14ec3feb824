/** Runs the first example on an adapter's page in a new project, with only its addresses changed. */
import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { install, root } from "../../docs/package/installed.js";
import { start, type StoreOfKind } from "./store.js";
import { initServers } from "../../tools/init-servers.js";

export function itsExampleRuns(store: StoreOfKind): void {
  const { example, kind } = store;
  test.skipIf(example === undefined)(
    "the example on its page runs, also with the permissions that the page lists",
    async () => {
      if (example === undefined) return;
      const { packages, addresses, addressOf = ({ port }) => `127.0.0.1:${port}` } = example;
      const page = readFileSync(`${root}docs/backends/${kind}.md`, "utf8");
      const [, code = ""] = /^```(?:js|ts)\n([\s\S]*?)^```$/m.exec(page) ?? [];
      const [, statement = ""] = /^```sql\n(GRANT [\s\S]*?)^```$/m.exec(page) ?? [];
      const servers = await Promise.all(Array.from({ length: example.servers }, () => start(store)));
      const project = await install(packages);
      const runWith = async (by: readonly string[]): Promise<void> => {
        expect(code.match(addresses), "the addresses on the page").toHaveLength(by.length);
        const left = [...by];
        await project.write(
          "example.mjs",
          code.replaceAll(addresses, () => left.shift() ?? ""),
        );
        expect(await project.run(process.execPath, ["example.mjs"])).toMatch(/^reporting with token \d+\n$/);
      };
      try {
        await initServers(servers);
        await runWith(servers.map(addressOf));
        const [server] = servers;
        if (example.leastRights === undefined || server === undefined) return;
        await runWith([await example.leastRights(server, statement)]);
      } finally {
        await Promise.all(servers.map((server) => server.stop()));
        await project.remove();
      }
    },
  );
}
