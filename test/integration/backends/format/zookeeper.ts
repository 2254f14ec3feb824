import type { Data, OpenRaw } from "../every/sample.js";
import { childrenOf, connected, textOf } from "../zookeeper/kit.js";

export const openRaw: OpenRaw<string> = async ({ port }, after) => {
  const client = await connected(`127.0.0.1:${port}`);
  after(() => client.close());

  async function below(parent: string): Promise<Data<string>> {
    const data = {};
    for (const name of await childrenOf(client, parent || "/")) {
      const path = `${parent}/${name}`;
      if (path !== "/zookeeper")
        Object.assign(data, { [path]: await textOf(client, path) }, await below(path));
    }
    return data;
  }

  return {
    async load(data) {
      for (const [path, text] of Object.entries(data)) {
        await new Promise((resolve) => client.create(path, Buffer.from(text), undefined, resolve));
      }
    },
    dump: () => below(""),
  };
};
