/** Consul, one server. */
import type * as Adapter from "../../../src/backends/consul.js";
import type { Kind } from "../kind.js";
import { library } from "../library.js";
import { started } from "./server.js";

export const consulKind: Kind = {
  name: "consul",
  durable: true,
  setsClock: false,
  start: () => started("consul"),
  async connect({ port, name }) {
    const { consul } = await library<typeof Adapter>("backends/consul.js");
    return { backend: consul(`http://127.0.0.1:${port}`, { name }), close: () => undefined };
  },
};
