/**
 * `npm run chaos`: compiles test/chaos, and runs it on the built library. `npm run chaos -- --help` lists the
 * options.
 */
import { compile } from "./compile.mjs";

process.env["QL_DIST"] = new URL("../dist/", import.meta.url).href;
await import(new URL("main.js", compile("test/chaos")).href);
