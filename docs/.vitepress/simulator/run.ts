/** One world on the page: plays it, narrates it and follows its scene. */
import type { Page } from "./page.js";
import { createPicture, type Picture } from "./picture.js";
import { createPlayer, type Player } from "./player.js";
import { scenarioText, type FaultName, type Scenario } from "./scenario.js";
import { createDirector, type Director, type Scene } from "./scenes.js";
import { statusOf } from "./state.js";
import { createStory, type Line } from "./story.js";
import { timelineSvg } from "./timeline.js";
import type { World } from "./world.js";

export interface Run {
  /** Includes the faults that the reader has injected. */
  readonly scenario: Scenario;
  toggle(): void;
  play(): void;
  pause(): void;
  end(): void;
}

export interface RunOptions {
  readonly page: Page;
  readonly scenario: Scenario;
  /** The scene that injects the faults. */
  readonly scene?: Scene | undefined;
  readonly plays: boolean;
  readonly isCalm: () => boolean;
  /** Whether the reader can inject faults. */
  readonly canStrike: boolean;
  /** Stops at the first write that is rejected. */
  readonly isStory: boolean;
  /** After the end of a scene, or when the reader asks for more. */
  readonly next: () => void;
  /** No other scene follows automatically. */
  readonly isLast: boolean;
}

/** Simulated milliseconds per real second. */
const SPEED = 95;
const STEP_MS = 5;
const BETWEEN_SCENES_MS = 1_400;

export function startRun(options: RunOptions): Run {
  const { page, scenario } = options;
  let director: Director | undefined = options.scene && createDirector(options.scene);
  let player: Player | undefined;
  /** The reader can click Play before the world is ready. */
  let { plays } = options;
  let hasEnded = false;
  /** After a new line appears, simulated time is paused until this moment. */
  let readUntil = 0;
  let goingOn: ReturnType<typeof setTimeout> | undefined;

  page.tabs.choose(options.scene);
  void begin();
  return {
    get scenario() {
      return player?.scenario ?? scenario;
    },
    toggle,
    play(): void {
      plays = true;
      player?.play();
      paintPlay();
    },
    pause(): void {
      plays = false;
      stopGoingOn();
      player?.pause();
      paintPlay();
    },
    end(): void {
      hasEnded = true;
      stopGoingOn();
      player?.end();
    },
  };

  async function begin(): Promise<void> {
    const { isCalm, isStory } = options;
    const picture = createPicture({ scenario, isCalm, strike: options.canStrike ? strike : undefined });
    const tellNew = createStory(scenario);
    let isShown = false;
    const made = await createPlayer({
      scenario,
      speed: () => (performance.now() < readUntil ? 0 : SPEED),
      isCalm,
      isStory,
      onChange: async (world) => {
        if (hasEnded || !isShown) return;
        await paint(world, picture);
        for (const line of tellNew(world)) tell(line);
        direct(world);
        paintPlay();
      },
    });
    while (director?.part === 0 && !hasEnded) {
      await made.skip(made.world.nowMs() + STEP_MS);
      director.direct(made.world);
    }
    if (hasEnded) return made.end();
    player = made;
    isShown = true;
    page.begin(picture.root, scenario.without);
    await made.skip(made.world.nowMs());
    if (plays) made.play();
    paintPlay();
  }

  async function paint(world: World, picture: Picture): Promise<void> {
    const views = await Promise.all(world.servers.map((server) => world.inspect(server)));
    picture.show(world, views);
    page.showStatus(statusOf(world, views));
    page.timeline((width) => timelineSvg(world, width));
    page.link(`#${scenarioText(player?.scenario ?? scenario)}`);
  }

  function tell(line: Line): void {
    page.log(line);
    readUntil = performance.now() + readingMs(line.text);
  }

  /** Injects the scene's next faults when they are due. After the last beat, moves on to the next scene. */
  function direct(world: World): void {
    if (director === undefined || director.part === 1 || performance.now() < readUntil) return;
    const strikes = director.direct(world);
    if (strikes.length > 0) void player?.strike(strikes);
    page.tabs.progress(director.part);
    if (director.part < 1) return;
    player?.pause();
    if (!options.isLast) goingOn = setTimeout(options.next, BETWEEN_SCENES_MS);
  }

  function strike(what: FaultName, whom: string): void {
    // Injecting a fault manually ends the guided scene.
    director = undefined;
    page.tabs.choose(undefined);
    stopGoingOn();
    void player?.strike([[what, whom]]);
    player?.play();
    paintPlay();
  }

  function toggle(): void {
    if (goingOn !== undefined) stopGoingOn();
    else if (player === undefined) plays = !plays;
    else if (player.isPlaying) player.pause();
    else if (isOver()) options.next();
    else player.play();
    if (!hasEnded) paintPlay();
  }

  function stopGoingOn(): void {
    clearTimeout(goingOn);
    goingOn = undefined;
  }

  function isOver(): boolean {
    return director?.part === 1 || player?.isOver === true;
  }

  function paintPlay(): void {
    const isPlaying = (player?.isPlaying ?? plays) || goingOn !== undefined;
    page.play(isPlaying ? "Pause" : isOver() && options.isLast ? "Play again" : "Play");
  }
}

/** Gives the reader time to read the sentence and then look at the picture. */
function readingMs(text: string): number {
  return 700 + 38 * text.length;
}
