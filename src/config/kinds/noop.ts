/** A backend that locks nothing, for tests and development. */
import { given, type Kind } from "../kind.js";

export const noopKind: Kind = {
  kind: "noop",
  schemes: { noop: { tls: false } },
  forms: "noop: (locks nothing; for tests, and only as the sole backend)",
  // The prefix has no effect, but tests can keep the setting of production.
  fields: ["name", "prefix"],
  hosts: "none",
  port: 0,
  pathIs: "nothing",
  packages: [],
  async open({ fields }) {
    const { noop } = await import("../../backends/noop.js");
    // `readConfig` has already issued the warning.
    return { backend: noop({ ...given(fields, "name"), quiet: true }), close: async () => undefined };
  },
};
