/** The format of a planted bug. The bugs themselves are in `lists/`. */
import type { Property } from "../simulation/properties/properties.js";
import type { CheckerName } from "../simulation/history.js";
import type { ProfileName } from "../simulation/profiles.js";
import type { Edit } from "./edit.js";

export interface Bug {
  /** What is wrong, in a few words. Unique among all lists. */
  readonly name: string;
  readonly edits: readonly Edit[];
  readonly caughtBy: Catcher;
}

export type Catcher = ByTest | ByProperty | BySimulation | BySpecification;

/** A path from the project root. */
type TestFile = `test/${string}.test.ts`;

export interface ByTest {
  readonly kind: "test";
  readonly file: TestFile;
  /** Part of a test's full name. One of the tests that match must fail. */
  readonly test: string;
  /** Part of the failure's message. */
  readonly saying?: string;
}

export interface ByProperty {
  readonly kind: "property";
  readonly property: Property;
  readonly file: TestFile;
  /** The full name of the test that must report the property. */
  readonly test: string;
}

export interface BySimulation {
  readonly kind: "simulation";
  readonly profile: ProfileName;
  /** One of these checkers must find the bug. */
  readonly seenBy: readonly CheckerName[];
  /** It must be found within this many worlds of the profile, starting at the first seed. */
  readonly worlds: number;
  /** No other checker may report anything in that world, which shows that this checker is needed. */
  readonly isAlone: boolean;
}

export interface BySpecification {
  readonly kind: "specification";
  /** The function of `src/core/protocol` whose results must differ from the TLA+ specification. */
  readonly differsIn: string;
}

/** Replaces code that occurs once. `file` is a path from the project root, without the extension. */
export function edit(file: string, find: string, put: string): Edit {
  return { file, find, put };
}

/** Replaces text inside string literals. The build turns each Lua script into such a string. */
export function editString(file: string, find: string, put: string, occurrences = 1): Edit {
  return { file, find, put, inStrings: occurrences };
}

export function byTest(file: TestFile, test: string, options: Pick<ByTest, "saying"> = {}): ByTest {
  return { kind: "test", file, test, ...options };
}

export function byProperty(property: Property, file: TestFile, test: string = property): ByProperty {
  return { kind: "property", property, file, test };
}

export function bySimulation(
  profile: ProfileName,
  seenBy: readonly CheckerName[],
  { worlds = 1_000, isAlone = false } = {},
): BySimulation {
  return { kind: "simulation", profile, seenBy, worlds, isAlone };
}

export function bySpecification(differsIn: string): BySpecification {
  return { kind: "specification", differsIn };
}
