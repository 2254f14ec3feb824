/** Changes to `src/core/protocol` that the comparison with the TLA+ specification must notice. */
import type { Edit } from "./edit.js";

interface SpecificationBug extends Edit {
  /** The function whose results then differ from the specification. */
  readonly seenIn: string;
}

export const SPECIFICATION_BUGS: readonly SpecificationBug[] = [
  {
    file: "src/core/protocol/tally",
    find: 'vote.fence < token ? "behind" : "ahead"',
    put: '"behind"',
    seenIn: "tally",
  },
];
