/** What the znodes of locks and job records have in common. */
import { orDenied } from "../../core/store/backend-errors.js";
import type { Stored } from "../../core/store/store.js";
import type { Calls, Znode } from "./calls.js";

/** The version of a record's znode, or the seal of a metadata record. For a job record: "VERSION RETAIN_UNTIL". */
export type Version = string;

/** What a write depends on. */
export interface Replacement {
  readonly before: Stored<string, Version> | undefined;
  readonly metadata: Stored<string, Version> | undefined;
  /** The paths of the seals of the old and the new record. */
  readonly seals: { readonly old: string | undefined; readonly new: string };
}

export type FoundZnode = Znode & { readonly path: string };

export async function znodesNamed(
  on: Calls,
  folderPath: string,
  names: readonly string[],
): Promise<FoundZnode[]> {
  const found = await Promise.all(
    names.map(async (name) => {
      const path = `${folderPath}/${name}`;
      const znode = await on.get(path).catch(orDenied(undefined));
      return znode === undefined ? [] : [{ path, ...znode }];
    }),
  );
  return found.flat();
}
