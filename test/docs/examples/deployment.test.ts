import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { parse } from "yaml";
import { readEnvironment } from "../../../src/config/environment.js";
import { readConfig } from "../../../src/config/read-config.js";
import { root } from "../package/installed.js";

test("the variables of the Deployment are a configuration", () => {
  const { spec } = parse(readFileSync(`${root}examples/sync-service.yaml`, "utf8"));
  const [{ env }] = spec.template.spec.containers;
  const variables = Object.fromEntries(
    env.map(({ name, value }: { name: string; value: string }) => [name, value]),
  );
  const config = readConfig([readEnvironment(variables)]);
  expect(config.backends).toHaveLength(3);
});
