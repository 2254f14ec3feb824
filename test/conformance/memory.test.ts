import { memory } from "../../src/backends/memory.js";
import { describeConformance } from "./run-conformance.js";
import { sessionsOf, virtualSetup } from "./virtual-context.js";

describeConformance("memory: conformance, in virtual time", () =>
  virtualSetup((clock, newIncarnation) => sessionsOf(memory({ clock, newIncarnation }), clock)),
);
