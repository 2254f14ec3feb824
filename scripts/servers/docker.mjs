// Whether a Docker engine can run a server for the tests. test/support/servers/containers.ts starts it.
// @ts-check
import { execFile } from "node:child_process";
import { access, mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { recipes } from "./recipes.mjs";
import { runBounded } from "./run-bounded.mjs";

/** How long the engine or a registry may take to answer. */
const answerTimeoutMs = 10_000;
const trialTimeoutMs = 60_000;
const pullTimeoutMs = 300_000;

/** Any image with a shell would do. */
const TRIAL_IMAGE = String(recipes["redis-7"].image);

/** @type {Promise<string[]> | undefined} */
let engine;
/** @type {Promise<void> | undefined} */
let trial;
/** @type {Map<string, Promise<unknown>>} */
const pulls = new Map();

/**
 * Pulls the image if it is missing, because the first test that starts it has a time limit. This process
 * remembers every outcome, so it waits only once for an engine or a registry that doesn't answer.
 * @param {string} image
 * @returns {Promise<void>} rejects with a one-line message
 */
export async function prepareImage(image) {
  const helperImages = await (engine ??= findEngine());
  const outcomes = await Promise.allSettled([image, TRIAL_IMAGE, ...helperImages].map(pullIfMissing));
  for (const outcome of outcomes) if (outcome.status === "rejected") throw outcome.reason;
  await (trial ??= tryMount());
}

/** Resolves to the images that testcontainers itself needs. */
async function findEngine() {
  await runBounded("docker", ["version", "--format", "{{.Server.Version}}"], { timeoutMs: answerTimeoutMs });
  // The tests only use this address. In a container, testcontainers may pull an image to find another.
  process.env["TESTCONTAINERS_HOST_OVERRIDE"] ??= "127.0.0.1";
  // testcontainers doesn't follow Docker's contexts, so it may miss an engine that the command finds.
  const { getContainerRuntimeClient } = await import("testcontainers");
  await getContainerRuntimeClient().catch((cause) => {
    throw new Error("testcontainers can't find the engine; set DOCKER_HOST to its socket", { cause });
  });

  if (process.env["TESTCONTAINERS_RYUK_DISABLED"] === "true") return [];
  const { REAPER_IMAGE } = await import("testcontainers/build/reaper/reaper.js");
  return [REAPER_IMAGE];
}

/** @param {string} image */
function pullIfMissing(image) {
  const inspect = () => runBounded("docker", ["image", "inspect", image], { timeoutMs: answerTimeoutMs });
  const known = pulls.get(image) ?? inspect().catch(() => pull(image));
  pulls.set(image, known);
  return known;
}

/**
 * A download may take minutes, but Docker prints its first line as soon as the registry has answered.
 * @param {string} image @returns {Promise<void>}
 */
function pull(image) {
  return new Promise((resolve, reject) => {
    const child = execFile(
      "docker",
      ["pull", image],
      { timeout: pullTimeoutMs, killSignal: "SIGKILL" },
      (error, _, stderr) => {
        clearTimeout(silence);
        if (error === null) return resolve();
        const reason =
          error.killed === true
            ? "the registry is unreachable or too slow"
            : stderr.trim().split("\n").at(-1);
        reject(new Error(`can't pull ${image}: ${reason}`, { cause: error }));
      },
    );
    const silence = setTimeout(() => child.kill("SIGKILL"), answerTimeoutMs);
    child.stdout?.once("data", () => clearTimeout(silence));
  });
}

/** The tests share each server's folder with its container. A remote or rootless engine can't do that. */
async function tryMount() {
  const folder = await mkdtemp(join(tmpdir(), "quorum-lock-mount-"));
  const file = join(folder, "written");
  const options = [
    "--rm",
    `--user=${process.getuid?.()}:${process.getgid?.()}`,
    `--mount=type=bind,source=${folder},target=${folder}`,
    "--entrypoint=sh",
  ];
  try {
    await runBounded("docker", ["run", ...options, TRIAL_IMAGE, "-c", ': >"$0"', file], {
      timeoutMs: trialTimeoutMs,
    });
    await access(file);
  } catch (cause) {
    throw new Error(`a trial container couldn't write to ${tmpdir()}; is the engine remote or rootless?`, {
      cause,
    });
  } finally {
    await rm(folder, { recursive: true });
  }
}
