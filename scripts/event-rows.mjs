/** The table of events in the reference, read from the type `LockerEvents`. */
import { readFileSync } from "node:fs";
import ts from "typescript-6";

export function eventRows() {
  const declarations = ["core/locker/report/events", "core/locker/report/warning"].flatMap((name) => {
    const text = readFileSync(new URL(`../src/${name}.ts`, import.meta.url), "utf8");
    return [...ts.createSourceFile(`${name}.ts`, text, ts.ScriptTarget.Latest, true).statements];
  });
  const named = (name) => declarations.find((each) => each.name?.text === name);
  const fieldsOf = (type) => {
    if (ts.isIntersectionTypeNode(type)) return type.types.flatMap(fieldsOf);
    if (ts.isTypeReferenceNode(type)) return fieldsOf(named(type.typeName.text));
    return type.members.map(({ name }) => `\`${name.text}\``);
  };

  return named("LockerEvents").members.map((event) => [
    `\`${event.name.text}\``,
    ts.getTextOfJSDocComment(ts.getJSDocCommentsAndTags(event)[0].comment).replaceAll(/\s+/g, " "),
    fieldsOf(event.type).join(", "),
  ]);
}
