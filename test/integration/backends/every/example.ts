/** Runs an adapter's example from examples/backends/ in a new project, with only its addresses changed. */
import { expect, test } from "vitest";
import { install } from "../../../package/installed.js";
import { start, type StoreOfKind } from "./store.js";
import { initServers } from "../../../support/init-servers.js";
import { addExamples, readExample } from "../../../package/examples/add-examples.js";

export function itsExampleRuns(store: StoreOfKind): void {
  const { example, kind } = store;
  test.skipIf(example === undefined)(
    "its example runs, also with only the documented permissions",
    async () => {
      if (example === undefined) return;
      const { packages, addresses, addressOf = ({ port }) => `127.0.0.1:${port}` } = example;
      const servers = await Promise.all(Array.from({ length: example.servers }, () => start(store)));
      const project = await install(packages);
      const runWith = async (by: readonly string[]): Promise<void> => {
        await addExamples(project, [`backends/${kind}`], (code) => {
          expect(code.match(addresses), "the example's addresses").toHaveLength(by.length);
          const left = [...by];
          return code.replaceAll(addresses, () => left.shift() ?? "");
        });
        expect(await project.run(process.execPath, [`${kind}.js`])).toMatch(/^reporting with token \d+\n$/);
      };
      try {
        await initServers(servers);
        await runWith(servers.map(addressOf));
        const [server] = servers;
        if (example.leastRights === undefined || server === undefined) return;
        await runWith([await example.leastRights(server, readExample(`backends/${kind}-grants.sql`))]);
      } finally {
        await Promise.all(servers.map((server) => server.stop()));
        await project.remove();
      }
    },
  );
}
