import { accessSync, constants, statSync } from "node:fs";
import { delimiter, join } from "node:path";
import { formatValue } from "../../core/errors/errors.js";
import { CommandLineError, EXIT, type ExitCode } from "./exit-codes.js";

/**
 * Throws a {@link CommandLineError} if the command cannot be executed. Called first, so that no lock is taken
 * for it.
 */
export function checkCommand(name: string, path: string = process.env["PATH"] ?? "/usr/bin:/bin"): void {
  const byPath = !name.includes("/");
  const files = byPath ? path.split(delimiter).map((folder) => join(folder || ".", name)) : [name];
  const found = files.map(kindOf);
  if (found.includes("executable")) return;
  if (found.includes("denied")) {
    throw refused(EXIT.cannotExecute, name, "is not executable (chmod +x)");
  }
  // After `su`, PATH may still list another user's folders. They say nothing about this command.
  if (!byPath && found.includes("inaccessible"))
    throw refused(EXIT.cannotExecute, name, "is in a folder that this user can't access");
  if (!byPath && found.includes("no file")) throw refused(EXIT.cannotExecute, name, "is not a file");
  throw refused(EXIT.notFound, name, byPath ? "was not found in PATH" : "was not found");
}

function refused(exit: ExitCode, name: string, why: string): CommandLineError {
  return new CommandLineError(exit, `command ${formatValue(name)} ${why}; nothing was locked`);
}

function kindOf(file: string): "executable" | "missing" | "no file" | "denied" | "inaccessible" {
  try {
    if (!statSync(file).isFile()) return "no file";
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === "EACCES" ? "inaccessible" : "missing";
  }
  try {
    accessSync(file, constants.X_OK);
    return "executable";
  } catch {
    return "denied";
  }
}
