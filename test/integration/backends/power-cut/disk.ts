/**
 * A disk whose power can be cut: an ext4 file system in a file. That file only has what the kernel has
 * written out.
 */
import { execFileSync, spawnSync } from "node:child_process";
import { chmodSync, chownSync, mkdtempSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Kit } from "../../../support/kit.js";
import { addToSummary } from "../../../support/summary.js";

export interface Disk {
  /** Writes everything out, as the kernel does after about half a minute. */
  flush(): void;
  /** Drops all writes that haven't been synced. Files that are open keep showing the old disk. */
  cutPower(): void;
}

/** Prints a line if there can be no such disk here. */
export function canMountDisks(): boolean {
  const isPossible =
    spawnSync("unshare", ["--mount", "sh", "-c", "losetup --find && mkfs.ext4 -V"]).status === 0;
  if (!isPossible) addToSummary("skipped", "power cuts need Linux, root, loop devices and e2fsprogs");
  return isPossible;
}

/** Mounts a disk over the folder, with a copy of its files. Nothing may be using the folder. */
export function moveToDisk(folder: string, after: Kit["after"]): Disk {
  const images = mkdtempSync(join(tmpdir(), "quorum-lock-disk-"));
  after(() => rmSync(images, { recursive: true }));
  let image = join(images, "image");
  // Otherwise ext4 would commit its journal every five seconds, and save some unsynced writes by chance.
  const mount = (): void => run("mount", "-o", "loop,commit=600", image, folder);
  const unmount = (): void => run("umount", "--lazy", folder);

  const { uid, gid, mode } = statSync(folder);
  run("mkfs.ext4", "-q", "-b", "4096", "-d", folder, image, "256M");
  mount();
  after(unmount);
  chownSync(folder, uid, gid);
  chmodSync(folder, mode);

  return {
    flush: () => run("sync", "--file-system", folder),
    cutPower() {
      // Unmounting writes everything out, so the copy comes first.
      const copy = `${image}-cut`;
      run("cp", "--sparse=always", image, copy);
      unmount();
      image = copy;
      mount();
    },
  };
}

function run(command: string, ...args: readonly string[]): void {
  execFileSync(command, args, { stdio: "pipe" });
}
