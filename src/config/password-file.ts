/**
 * Keeps a password in step with its file. An open connection hides a rotation, so a process that had read the
 * file only once would be locked out at its next reconnect, perhaps weeks later.
 */
import { readFileSync } from "node:fs";
import type { BackendFields } from "./schema.js";

export function passwordIn(fileText: string): string {
  return fileText.replace(/\r?\n$/, "");
}

/** Returns fields whose `password` is a getter. Adapters read their client's settings for each login. */
export function withCurrentPassword(fields: BackendFields, file: string | undefined): BackendFields {
  if (file === undefined) return fields;

  let known = fields.password;
  return withGetter({ ...fields }, "password", () => {
    try {
      known = passwordIn(readFileSync(file, "utf8")) || known;
    } catch {
      // An agent may be replacing the file, and the previous password is still valid then.
    }
    return known;
  });
}

/** Makes a property of `settings` a getter, and returns `settings`. */
export function withGetter<Settings extends object>(
  settings: Settings,
  name: string,
  get: () => unknown,
): Settings {
  return Object.defineProperty(settings, name, { get, enumerable: true, configurable: true });
}
