/** `npm run sim`: compiles the simulation and runs it; `npm run sim -- --help` says how. */
import { compile } from "./compile.mjs";

// On a signal the exit handlers run, which remove the folder of this process.
for (const signal of ["SIGINT", "SIGTERM"]) process.once(signal, () => process.exit(130));
await import("./embed-lua.mjs");
const { main } = await import(new URL("main.js", compile("test/simulation")).href);
process.exit(await main(process.argv.slice(2)));
