/**
 * Without the durations of an earlier run, as in CI, vitest starts the largest files first. Some of our
 * slowest files are tiny, because they only register a shared suite. One worker would run them at the end,
 * while the others are idle.
 */
import { BaseSequencer, type TestSpecification } from "vitest/node";

const SLOW = [
  /\/backends\/(conditions|conformance|faults|mixed-quorum|recipes)\.(slow\.)?test\.ts$/,
  /\/backends\/conformance\/(etcd|memcached)\.test\.ts$/,
  /\/properties\/(?!replay|time-limit)/,
  /\/simulation\/worlds\./,
  /\/(exhaustive|specification)\//,
];

export class SlowestFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const rankOf = ({ moduleId }: TestSpecification): number =>
      SLOW.some((pattern) => pattern.test(moduleId)) ? 0 : 1;
    return (await super.sort(files)).toSorted((a, b) => rankOf(a) - rankOf(b));
  }
}
