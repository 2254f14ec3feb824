import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { parse } from "yaml";
import { described } from "../../unit/config/sources.js";
import { root } from "../installed.js";

test("the variables of the Deployment are a configuration", () => {
  const { spec } = parse(readFileSync(`${root}examples/sync-service.yaml`, "utf8"));
  const [{ env }] = spec.template.spec.containers;
  const variables = Object.fromEntries(
    env.map(({ name, value }: { name: string; value: string }) => [name, value]),
  );
  const urls = described({ env: variables }).filter(({ key }) => key.endsWith(".url"));
  expect(urls).toHaveLength(3);
});
