/** Finds this package's folder on disk, also from inside a bundle. */

/**
 * Returns the folder with our package.json. Throws Node's error if the package isn't deployed beside the
 * running code.
 */
export function packageRoot(): string {
  const { createRequire } = process.getBuiltinModule("node:module");
  const { dirname } = process.getBuiltinModule("node:path");
  const rootFrom = (file: string): string => dirname(createRequire(file).resolve("quorum-lock/package.json"));

  try {
    return rootFrom(runningFile());
  } catch (error) {
    // The bundle may lie outside its project, or the runtime's stack may name no file.
    const builtAt = import.meta.url as string | undefined;
    if (builtAt === undefined) throw error;
    return rootFrom(builtAt);
  }
}

/**
 * The file that this code was loaded from, according to the stack. Nothing else names a bundle reliably:
 *
 * - webpack and Rspack replace `import.meta.url` with a path on the build machine, and esbuild leaves it
 *   undefined in CommonJS.
 * - `process.argv[1]` may be a launcher, as on AWS Lambda. It may also lead through a symbolic link such as
 *   `current`, which a deployment has since pointed at another version of this package.
 */
function runningFile(): string {
  const { prepareStackTrace, stackTraceLimit } = Error;
  try {
    Error.stackTraceLimit = 1;
    Error.prepareStackTrace = (_, [frame]) => frame?.getFileName();
    return String(new Error("only for its stack").stack);
  } finally {
    Object.assign(Error, { prepareStackTrace, stackTraceLimit });
  }
}
