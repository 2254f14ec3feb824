/** The elements around the picture: scenes, status, rules, time line and log. */
import { drawing, element, say } from "./dom.js";
import type { Rule } from "./scenario.js";
import { SCENES, type Scene } from "./scenes.js";
import type { Status } from "./state.js";
import type { Line } from "./story.js";

/**
 * - "scenes": plays the guided scenes automatically, without controls.
 * - "full": adds fault buttons, rule switches, a timeline and a log.
 * - "article": shows one scenario and waits for the reader to start it.
 */
export type Kind = "scenes" | "full" | "article";

export interface Actions {
  readonly play: (scene: Scene) => void;
  readonly toggle: () => void;
  readonly toggleRule: (rule: Rule) => void;
}

export interface Page {
  readonly root: HTMLElement;
  /** Shows the log's latest line. The simulator plays while this element is visible. */
  readonly sentence: HTMLElement;
  /** The buttons of the scenes. */
  readonly tabs: Tabs;
  /** Shows another world, with an empty log. */
  begin(picture: HTMLElement, without: readonly Rule[]): void;
  showStatus(status: Status): void;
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
const SWITCHES: readonly (readonly [Rule, string, string])[] = [
  ["fencing", "Don't check tokens", "A worker that froze overwrites newer data."],
  ["majority", "Don't ask for a majority", "One vote is enough, so both get the lock."],
  ["quarantine", "Let restarted servers vote at once", "They lose a lock and grant it again."],
  ["counting", "Start the clock too late", "A worker trusts its lock for too long."],
];
const MAX_LINES = 60;

export function createPage(kind: Kind, actions: Actions): Page {
  const tabs = createTabs(actions.play);
  const rules = createRules(actions.toggleRule);
  const sentence = element("p", { class: "sentence" });
  const status = element("p", { class: "status" });
  const playButton = element("button", { type: "button", class: "play", click: actions.toggle }, "Play");
  const stage = element("div");
  const svg = drawing("timeline");
  svg.setAttribute("aria-hidden", "true");
  const log = element("ol", { class: "log", tabindex: 0, "aria-label": "What happened" });
  const isFull = kind === "full";
  const link = element("a", { class: "link" }, isFull ? "Link to this run" : "Open in the simulator");
  const heading = (text: string): HTMLElement => element("h2", {}, text);
  const hint = element("small", {}, "Click again to replay with the rule on.");
  const breakIt = [heading("Turn off a rule and watch it break"), hint, ...rules.buttons];
  const aside = element("aside", {}, ...breakIt, heading("What happened"), log);
  const root = element("div", { class: `lesson ${kind}` });
  if (kind !== "article") root.append(tabs.root);
  root.append(sentence, status, element("div", { class: "stage" }, stage, playButton));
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
    showStatus({ text, isTrouble }): void {
      say(status, text);
      status.classList.toggle("trouble", isTrouble);
    },
    play: (text) => say(playButton, text),
    log({ atMs, text, kind: what }): void {
      const parts = (): (Node | string)[] => [element("b", {}, `${Math.floor(atMs)} ms`), ` ${text}`];
      sentence.replaceChildren(element("span", {}, ...parts()));
      sentence.dataset["kind"] = what;

      log.append(element("li", { class: what }, ...parts()));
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

function createRules(toggleRule: Actions["toggleRule"]): {
  readonly buttons: readonly HTMLElement[];
  /** Shows which rules are disabled. */
  mark(without: readonly Rule[]): void;
} {
  const all = SWITCHES.map(([rule, name, text]) => {
    const click = (): void => toggleRule(rule);
    const parts = [element("b", {}, name), element("small", {}, text)];
    return { rule, button: element("button", { type: "button", click }, ...parts) };
  });
  return {
    buttons: all.map(({ button }) => button),
    mark(without): void {
      for (const { rule, button } of all) {
        button.setAttribute("aria-pressed", `${without.includes(rule)}`);
      }
    },
  };
}
