/** The elements around the picture: scenes, sentence, rules, time line and log. */
import { drawing, element, say } from "./dom.js";
import type { Rule } from "./scenario.js";
import { SCENES, type Scene } from "./scenes.js";
import type { Line } from "./story.js";
import type { Narration } from "./narration.js";

/**
 * - "scenes": plays the guided scenes automatically, without controls.
 * - "full": adds fault buttons, rule switches, a timeline and a log.
 * - "article": shows one scenario and waits for the reader to start it.
 */
export type Kind = "scenes" | "full" | "article";

export interface Actions {
  readonly play: (scene: Scene) => void;
  readonly toggle: () => void;
  /** Undefined turns all rules on. */
  readonly turnOff: (rule: Rule | undefined) => void;
}

export interface Page {
  readonly root: HTMLElement;
  /** The simulator plays while this element is visible. */
  readonly sentence: HTMLElement;
  /** The buttons of the scenes. */
  readonly tabs: Tabs;
  /** Shows another world, with an empty log. */
  begin(picture: HTMLElement, without: readonly Rule[]): void;
  showNarration(narration: Narration): void;
  /** Sets the label of the play/pause button. */
  play(text: string): void;
  log(line: Line): void;
  /** Redraws to fit the available width. */
  timeline(draw: (width: number) => { readonly height: number; readonly content: string }): void;
  /** Points the link at the scenario on display. */
  link(hash: string): void;
}

interface Tabs {
  readonly root: HTMLElement;
  choose(scene: Scene | undefined): void;
  /** Progress through the current scene, from 0 to 1. */
  progress(part: number): void;
}

/** The buttons of the rules, and what happens without each. */
const SWITCHES: readonly (readonly [Rule | undefined, string, string])[] = [
  ["fencing", "Don't check tokens", "A worker that froze overwrites newer data."],
  ["majority", "Don't ask for a majority", "One vote is enough, so both get the lock."],
  ["quarantine", "Let restarted servers vote at once", "They lose a lock and grant it again."],
  ["counting", "Start the clock too late", "A worker trusts its lock for too long."],
  [undefined, "Keep all the rules", "The same faults do no harm."],
];
const MAX_LINES = 60;

export function createPage(kind: Kind, actions: Actions): Page {
  const tabs = createTabs(actions.play);
  const rules = createRules(actions.turnOff);
  const sentence = element("p", { class: "sentence" });
  const playButton = element("button", { type: "button", class: "play", click: actions.toggle }, "Play");
  const stage = element("div");
  const svg = drawing("timeline");
  svg.setAttribute("aria-hidden", "true");
  const log = element("ol", { class: "log", tabindex: 0, "aria-label": "What happened" });
  const isFull = kind === "full";
  const link = element("a", { class: "link" }, isFull ? "Link to this run" : "Open in the simulator");
  const heading = (text: string): HTMLElement => element("h2", {}, text);
  const breakIt = [heading("Turn off a rule and watch it break"), ...rules.buttons];
  const aside = element("aside", {}, ...breakIt, heading("What happened"), log);
  const root = element("div", { class: `lesson ${kind}` });
  if (kind !== "article") root.append(tabs.root);
  root.append(sentence, element("div", { class: "stage" }, stage, playButton));
  if (isFull) root.append(svg, aside);
  if (kind !== "scenes") (isFull ? aside : root).append(link);
  // Autoplay must not interrupt a screen reader.
  root.addEventListener("click", () => sentence.setAttribute("aria-live", "polite"), { once: true });

  return {
    root,
    sentence,
    tabs,
    begin(picture, without): void {
      stage.replaceChildren(picture);
      log.replaceChildren();
      say(sentence, "");
      rules.mark(without);
    },
    showNarration({ text, mood }): void {
      say(sentence, text);
      sentence.dataset["mood"] = mood;
    },
    play: (text) => say(playButton, text),
    log({ atMs, text, kind: what }): void {
      log.append(element("li", { class: what }, element("b", {}, `${Math.floor(atMs)} ms`), ` ${text}`));
      while (log.childElementCount > MAX_LINES) log.firstElementChild?.remove();
      log.scrollTop = log.scrollHeight;
    },
    timeline(draw): void {
      if (!isFull) return;
      const { height, content } = draw(svg.clientWidth);
      svg.setAttribute("height", `${height}`);
      svg.innerHTML = content;
    },
    link(hash): void {
      const href = isFull ? hash : `${import.meta.env.BASE_URL}simulator${hash}`;
      if (link.getAttribute("href") !== href) link.setAttribute("href", href);
    },
  };
}

function createTabs(play: Actions["play"]): Tabs {
  const tabs = SCENES.map((scene) => {
    const bar = element("i", { "aria-hidden": "true" });
    const click = (): void => play(scene);
    return { scene, bar, button: element("button", { type: "button", click }, scene.name, bar) };
  });
  const buttons = tabs.map(({ button }) => button);
  let chosen: (typeof tabs)[number] | undefined;
  return {
    root: element("div", { class: "tabs", role: "group", "aria-label": "Scenes" }, ...buttons),
    choose(scene): void {
      if (chosen !== undefined) chosen.bar.style.width = "0";
      chosen = tabs.find((tab) => tab.scene === scene);
      for (const button of buttons) button.setAttribute("aria-pressed", `${button === chosen?.button}`);
    },
    progress(part): void {
      if (chosen !== undefined) chosen.bar.style.width = `${part * 100}%`;
    },
  };
}

function createRules(turnOff: Actions["turnOff"]): {
  readonly buttons: readonly HTMLElement[];
  /** Shows which rules are disabled. */
  mark(without: readonly Rule[]): void;
} {
  const all = SWITCHES.map(([rule, name, text]) => {
    const click = (): void => turnOff(rule);
    const parts = [element("b", {}, name), element("small", {}, text)];
    return { rule, button: element("button", { type: "button", click }, ...parts) };
  });
  return {
    buttons: all.map(({ button }) => button),
    mark(without): void {
      for (const { rule, button } of all) {
        button.setAttribute("aria-pressed", `${rule !== undefined && without.includes(rule)}`);
      }
    },
  };
}
