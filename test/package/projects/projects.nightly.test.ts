/**
 * A new project with the packed package and many tools. A service that imports every entry point compiles,
 * runs, is tested and bundled. Of the optional packages only ioredis is installed, and the API of
 * OpenTelemetry, without which its entry point makes no sense.
 */
import { afterAll, beforeAll, expect, test } from "vitest";
import { MAX_NPM_INSTALL_MS, npmInstall, type Installed } from "../installed.js";
import { CONFIG, REQUIRING, SAID, SERVICE, START } from "../service.js";

let project: Installed;
beforeAll(async () => {
  project = await npmInstall({
    "@opentelemetry/api": "1.9.0",
    "@rspack/cli": "2.3.7",
    "@rspack/core": "2.3.7",
    "@vercel/ncc": "0.45.0",
    "@rollup/plugin-commonjs": "29.1.2",
    "@rollup/plugin-json": "6.2.0",
    "@rollup/plugin-node-resolve": "16.1.0",
    "@types/jest": "30.0.0",
    "@types/node": "20.19.43",
    esbuild: "0.28.2",
    ioredis: "6.0.0",
    jest: "30.5.2",
    rollup: "4.71.1",
    "ts-jest": "29.4.15",
    typescript: "5.9.3",
    "typescript-7": "npm:typescript@7.0.2",
    vite: "8.4.4",
    webpack: "5.114.1",
    "webpack-cli": "6.0.1",
  });
  await project.write("locks.yaml", CONFIG);
  await project.write("service.ts", SERVICE);
  await project.write("start.ts", `import { main } from "./service.js";\n${START}`);
  await project.write("require.cjs", `${REQUIRING}${START}`);
}, MAX_NPM_INSTALL_MS);
afterAll(() => project?.remove());

const COMPILER_OPTIONS = {
  target: "es2022",
  types: ["node"],
  strict: true,
  skipLibCheck: true,
  rootDir: ".",
  outDir: "out",
};

// The oldest and the newest way. attw checks in `npm run check` that types resolve in every mode.
test.each([
  { compiler: "typescript", module: "commonjs", moduleResolution: "node10" },
  { compiler: "typescript-7", module: "nodenext", moduleResolution: "nodenext", type: "module" },
])(
  "$compiler compiles a service with $module and $moduleResolution, and it runs",
  async ({ compiler, type = "commonjs", ...options }) => {
    const compilerOptions = { ...COMPILER_OPTIONS, ...options };
    await project.write("package.json", JSON.stringify({ type }));
    await project.write("tsconfig.json", JSON.stringify({ compilerOptions, files: ["start.ts"] }));
    await project.run(process.execPath, [`node_modules/${compiler}/bin/tsc`]);
    expect(await project.run(process.execPath, ["out/start.js"])).toBe(`${SAID}\n`);
  },
);

test("Jest runs tests in TypeScript and JavaScript with its usual configuration", async () => {
  const compilerOptions = { ...COMPILER_OPTIONS, module: "nodenext", isolatedModules: true };
  await project.write("package.json", "{}");
  await project.write("tsconfig.json", JSON.stringify({ compilerOptions }));
  await project.write("jest.config.js", `module.exports = { preset: "ts-jest" };`);
  const check = `test("runs", async () => expect(await main()).toBe("${SAID}"));`;
  await project.write(
    "typed.test.ts",
    `import { expect, test } from "@jest/globals";\nimport { main } from "./service";\n${check}`,
  );
  await project.write("plain.test.js", `${REQUIRING}${check}`);
  await project.run("node_modules/.bin/jest", ["--ci"]);
});

const WITH_FAKE_TIMERS = `
test.each(["before", "after"])("installed %s the import", async (when) => {
  jest.resetModules().useRealTimers();
  if (when === "before") jest.useFakeTimers();
  const locker = require("quorum-lock").createLocker({ backends: [require("quorum-lock/memory").memory()] });
  if (when === "after") jest.useFakeTimers();

  const lease = await locker.acquire("import");
  jest.advanceTimersByTime(60_000);
  await expect(locker.acquire("import", { waitMs: 30 })).rejects.toMatchObject({ code: "LOCK_HELD" });
  lease.assertHeld();
  await lease.release();
  await locker.close();
}, 60_000);
`;

test("under Jest's fake timers, a lock keeps one holder, and a wait ends", async () => {
  await project.write("package.json", "{}");
  await project.write("timers.test.js", WITH_FAKE_TIMERS);
  await project.run("node_modules/.bin/jest", ["--ci", "timers.test.js"]);
});

const ROLLUP = `
import commonjs from "@rollup/plugin-commonjs";
import json from "@rollup/plugin-json";
import { nodeResolve } from "@rollup/plugin-node-resolve";
export default { plugins: [nodeResolve({ preferBuiltins: true }), commonjs(), json()] };
`;
const RSPACK = `
export default { entry: "./both.mjs", target: "node", output: { path: import.meta.dirname + "/out/rspack" } };
`;
const VITE = `
export default {
  build: { outDir: "out/vite", rolldownOptions: { output: { entryFileNames: "main.mjs" } } },
  ssr: { noExternal: true },
};
`;

test("bundlers take the package by import and by require, and the bundles run", async () => {
  await project.write("package.json", "{}");
  await project.write("rollup.config.mjs", ROLLUP);
  await project.write("rspack.config.mjs", RSPACK);
  await project.write("vite.config.mjs", VITE);
  await project.write("both.mjs", `import "./require.cjs";\n${SERVICE}${START}`);
  const bundlers: Readonly<Record<string, string>> = {
    "out/esbuild.js": "esbuild both.mjs --bundle --platform=node --outfile=out/esbuild.js",
    "out/main.js": "webpack ./both.mjs --mode=none --target=node --output-path=out",
    "out/ncc/index.mjs": "ncc build both.mjs -o out/ncc",
    "out/rspack/main.js": "rspack build --mode=production",
    "out/rollup.cjs": "rollup -c -i both.mjs -f cjs -o out/rollup.cjs --inlineDynamicImports",
    "out/vite/main.mjs": "vite build --ssr both.mjs",
  };
  for (const [bundle, command] of Object.entries(bundlers)) {
    const [name = "", ...args] = command.split(" ");
    await project.run(`node_modules/.bin/${name}`, args);
    expect(await project.run(process.execPath, [bundle]), bundle).toBe(`${SAID}\n${SAID}\n`);
  }
});
