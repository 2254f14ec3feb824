// The test files that need more than a container with one published port offers. `npm test` has none of them.

const OBSTACLES: Readonly<Record<string, readonly RegExp[]>> = {
  "some tests' servers must reach each other on 127.0.0.1, which containers can't": [
    /\/cli\/(check|mistakes)\./,
    /\/stores\/(options|guard\/redis|managed\/services|several\/restarts)\./,
    /\/stores\/postgres\/(switchover|unconfirmed-commits)\./,
    /\/stores\/redis\/(batch|clients|connections|data-loss|faults|other-servers|review|sentinels|slow-groups)\./,
  ],
  "a test signals the server's processes, whose pids mean nothing on this host": [
    /\/postgres\/unflushed-release\./,
  ],
  "a test's server reads files outside its own folder": [/\/etcd\/tokens\./],
  "the nightly tests control their servers' disks, clocks and networks": [/\/(nightly|chaos)\//],
};

export function whyNotInContainers(testPath: string): string | undefined {
  const path = testPath.slice(testPath.lastIndexOf("/test/"));
  return Object.entries(OBSTACLES).find(([, files]) => files.some((file) => file.test(path)))?.[0];
}
