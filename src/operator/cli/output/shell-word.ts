import { printable } from "../../diagnosis/text.js";

/**
 * Quotes a text for a command that the reader will paste. A text with invisible characters is spelled out in
 * bytes, as `$'…'`, so that it is safe to print and still names the same key.
 */
export function shellWord(text: string): string {
  if (printable(text) === text) return `'${text.replaceAll("'", "'\\''")}'`;

  const bytesOf = (character: string): string =>
    Buffer.from(character).toString("hex").replace(/../g, "\\x$&");
  return `$'${text.replace(/[^\w #:./-]/gu, bytesOf)}'`;
}
