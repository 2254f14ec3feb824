/**
 * fast-check with a fixed seed, so that a test that passed passes again. The nightly run asks for random
 * seeds, and a failure prints its seed.
 */
import * as fc from "fast-check";

export const RANDOM_SEEDS = "QL_RANDOM_SEEDS";

if (process.env[RANDOM_SEEDS] !== "1") fc.configureGlobal({ seed: 1 });

export { fc };
