// Compares the output of --json with the fields in the docs.
import { expect } from "vitest";
import type { JsonFields } from "../../src/operator/cli/output/json.js";

/** Fails unless the output has exactly the documented fields and types. */
export async function expectDocumented(command: string, printed: unknown): Promise<void> {
  const { fields } = (await import(`../../src/operator/cli/commands/${command}.ts`)) as {
    fields: JsonFields<never>;
  };
  expect(problems("", printed, fields)).toEqual([]);
}

function problems(path: string, printed: unknown, fields: JsonFields<never>): readonly string[] {
  const object = printed as Readonly<Record<string, unknown>>;
  const names = new Set([...Object.keys(object), ...Object.keys(fields)]);
  return [...names].flatMap((name) => {
    const [value, field] = [object[name], fields[name]];
    if (field === undefined) return [`${path}${name} is not documented`];
    if (!field.types.split(" | ").some((type) => isOfType(value, type))) {
      return [`${path}${name} is ${JSON.stringify(value)}, documented as ${field.types}`];
    }
    const { elements } = field;
    if (elements === undefined) return [];
    return (value as readonly unknown[]).flatMap((each) => problems(`${path}${name}[].`, each, elements));
  });
}

function isOfType(value: unknown, type: string): boolean {
  if (type === "string[]") return Array.isArray(value) && value.every((each) => typeof each === "string");
  switch (type) {
    case "string":
    case "boolean":
    case "number":
      return typeof value === type;
    case "integer":
      return Number.isInteger(value);
    case "null":
      return value === null;
    case "array":
      return Array.isArray(value);
    case "object":
      return typeof value === "object" && value !== null;
    case "token":
      return typeof value === "string" && /^\d+$/.test(value);
    default:
      return JSON.stringify(value) === type;
  }
}
