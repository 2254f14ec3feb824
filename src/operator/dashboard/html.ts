/**
 * HTML templates that escape every interpolated string, so that untrusted text can't be mistaken for markup.
 */

/** Markup that is safe to send. Only `html` and constants create it. */
export class Html {
  readonly text: string;

  constructor(text: string) {
    this.text = text;
  }
}

/** `false` and `undefined` render as nothing. */
type Part = Html | string | number | false | undefined | readonly Part[];

/** Attribute values must be quoted. The indentation of the template is dropped. */
export function html(strings: TemplateStringsArray, ...parts: readonly Part[]): Html {
  return new Html(strings.map((string, i) => string.replace(/\n\s*/g, " ") + render(parts[i])).join(""));
}

function render(part: Part): string {
  if (part === undefined || part === false) return "";
  if (part instanceof Html) return part.text;
  if (typeof part === "object") return part.map(render).join("");
  return String(part).replace(/[&<>"']/g, (character) => `&#${character.charCodeAt(0)};`);
}
