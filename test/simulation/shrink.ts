/** Shrinks the fault list of a failing world until no fault can be removed. */
import type { Fault } from "./faults.js";
import { judge } from "./judge.js";
import type { Plan } from "./plan.js";

/** The most worlds to try. */
const MAX_TRIES = 2_000;

/** The plan with some of its faults only. */
export function withFaults(plan: Plan, indexes: readonly number[]): Plan {
  return {
    ...plan,
    faults: indexes.map((index) => plan.faults[index]).filter((fault): fault is Fault => fault !== undefined),
  };
}

/**
 * Returns the indexes of the faults that `checker` needs to find a violation. Removes ever smaller chunks,
 * down to single faults, until none can be removed (delta debugging).
 */
export async function shrink(plan: Plan, checker: string): Promise<readonly number[]> {
  let needed: readonly number[] = plan.faults.map((_, index) => index);
  let tries = 0;
  const fails = async (indexes: readonly number[]): Promise<boolean> => {
    tries++;
    const { broken } = await judge(withFaults(plan, indexes));
    return broken.some((violation) => violation.checker === checker);
  };
  let chunk = Math.ceil(needed.length / 2);
  while (chunk >= 1 && tries < MAX_TRIES) {
    let shorter = false;
    for (let from = 0; from < needed.length && tries < MAX_TRIES;) {
      const without = [...needed.slice(0, from), ...needed.slice(from + chunk)];
      if (await fails(without)) {
        needed = without;
        shorter = true;
      } else from += chunk;
    }
    if (chunk === 1 && !shorter) break;
    chunk = chunk === 1 ? 1 : Math.ceil(chunk / 2);
  }
  return needed;
}
