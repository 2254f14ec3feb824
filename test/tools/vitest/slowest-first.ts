/**
 * Without the durations of an earlier run, as in CI, vitest starts the largest files first. Some of our
 * slowest files are tiny, because they only register a shared suite. One worker would run them at the end,
 * while the others are idle.
 */
import { BaseSequencer, type TestSpecification } from "vitest/node";

const SLOW = [
  /\/stores\/(core\/)?(conditions|conformance|faults|mixed-quorum|recipes)\.test\.ts$/,
  /\/stores\/core\/conformance\/(etcd|memcached)\.test\.ts$/,
  /\/properties\/(slow\/)?(?!replay|time-limit)[\w-]+\.test\.ts$/,
  /\/simulation\/slow\/worlds\.test\.ts$/,
  /\/(exhaustive|specification)\/[\w-]+\.test\.ts$/,
  /\/exhaustive\/nightly\/stamps\.test\.ts$/,
];

export class SlowestFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const rankOf = ({ moduleId }: TestSpecification): number =>
      SLOW.some((pattern) => pattern.test(moduleId)) ? 0 : 1;
    return (await super.sort(files)).toSorted((a, b) => rankOf(a) - rankOf(b));
  }
}
