/** Minimal DOM helpers for the simulator. */
type Attributes = Readonly<Record<string, string | number | boolean | (() => void)>>;

/** Creates an element with attributes and children. Functions become click listeners. */
export function element<Tag extends keyof HTMLElementTagNameMap>(
  tag: Tag,
  attributes: Attributes = {},
  ...children: readonly (Node | string)[]
): HTMLElementTagNameMap[Tag] {
  const made = document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) {
    if (typeof value === "function") made.addEventListener("click", value);
    else if (typeof value === "boolean") made.toggleAttribute(name, value);
    else made.setAttribute(name, `${value}`);
  }
  made.append(...children);
  return made;
}

/** Creates an empty SVG element. */
export function drawing(className: string): SVGSVGElement {
  const svg = document.createElementNS("http://www.w3.org/2000/svg", "svg");
  svg.setAttribute("class", className);
  return svg;
}

/** Sets the text only if it has changed, to avoid needless repaints and screen reader announcements. */
export function say(place: HTMLElement, text: string): void {
  if (place.textContent !== text) place.textContent = text;
}
