/** A site of Next.js with the package. It installs 370 MB, so only CI runs it. */
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { expect, test } from "vitest";
import { isCi } from "../../../scripts/servers.mjs";
import { readExample } from "../examples/add-examples.js";
import { MAX_NPM_INSTALL_MS, npmInstall } from "../installed.js";
import { CONFIG, SAID, SERVICE } from "../service.js";

test.runIf(isCi())(
  "Next.js takes all of the package into a page",
  async () => {
    const site = await npmInstall({
      "@types/node": "20.19.43",
      "@types/react": "19",
      typescript: "5.9.3",
      ioredis: "6.0.0",
      next: "16.5.2",
      react: "19.3.1",
      "react-dom": "19.3.1",
    });
    await site.write("service.mjs", SERVICE);
    await site.write("locks.yaml", CONFIG);
    const layout = "export default ({ children }) => <html><body>{children}</body></html>;";
    const page = "export default async () => <p>{await main()}</p>;";
    await site.write("app/layout.js", layout);
    await site.write("app/page.js", `import { main } from "../service.mjs";\n${page}`);
    // The recipe from the docs must build without any backend.
    await site.write("locker.ts", readExample("recipes/shared-locker.ts"));
    const route = `export const POST = async () => (await getLocker()).withLock("pay", () => new Response("paid"));`;
    await site.write("app/pay/route.js", `import { getLocker } from "../../locker.ts";\n${route}`);
    await site.run("node_modules/.bin/next", ["build"], {
      NEXT_TELEMETRY_DISABLED: "1",
      NODE_ENV: "production",
    });
    expect(await readFile(join(site.dir, ".next/server/app/index.html"), "utf8")).toContain(`<p>${SAID}</p>`);
    await site.remove();
  },
  2 * MAX_NPM_INSTALL_MS,
);
