/** A backend in the memory of this process, for tests. */
import type { MemoryBackend } from "../../backends/memory.js";
import type { Kind } from "../kind.js";

/**
 * Lockers that are open at the same time share a backend by its prefix and name, so they exclude each
 * other as they would on a server. The backend is dropped with its last locker, which gives every test a
 * clean slate.
 */
const shared = new Map<string, { readonly backend: MemoryBackend; users: number }>();

export const memoryKind: Kind = {
  kind: "memory",
  schemes: { memory: { tls: false } },
  forms: "memory: (locks within one process, for tests)",
  fields: ["name", "prefix"],
  hosts: "none",
  port: 0,
  pathIs: "nothing",
  packages: [],
  async open({ fields }, index) {
    const { memory } = await import("../../backends/memory.js");
    const { name = `memory-${index + 1}`, prefix } = fields;
    const id = JSON.stringify([prefix, name]);
    const entry = shared.get(id) ?? { backend: memory({ name }), users: 0 };
    shared.set(id, entry);
    entry.users++;

    let isClosed = false;
    const close = async (): Promise<void> => {
      if (!isClosed && --entry.users === 0) shared.delete(id);
      isClosed = true;
    };
    return { backend: entry.backend, close };
  },
};
