import { memory } from "../../../../src/backends/memory.js";
import { changed } from "../../../support/vitest/changed.js";
import { BATCH_STYLES, localBatches } from "../../../simulation/batches.js";
import { describeConformance } from "./run-conformance.js";
import { sessionsOf, virtualSetup } from "./virtual-context.js";

describeConformance("memory: conformance, in virtual time", () =>
  virtualSetup((clock, newIncarnation) => sessionsOf(memory({ clock, newIncarnation }), clock)),
);

for (const style of BATCH_STYLES) {
  describeConformance(`memory with the simulation's "${style}" batches: conformance, in virtual time`, () =>
    virtualSetup((clock, newIncarnation) => {
      const backend = memory({ clock, newIncarnation });
      const open: typeof backend.open = (deployment) => {
        const store = backend.open(deployment);
        return changed(store, { fast: undefined, wakeUps: undefined, ...localBatches(store, style) });
      };
      return sessionsOf({ ...backend, open, capabilities: { ...backend.capabilities, wakes: false } }, clock);
    }),
  );
}
