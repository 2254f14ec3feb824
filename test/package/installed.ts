/** The package as its users have it: in the node_modules of a project, with its clients beside it. */
import { execFile } from "node:child_process";
import { readdirSync } from "node:fs";
import { cp, mkdir, mkdtemp, rm, symlink, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import benchJson from "../../bench/package.json" with { type: "json" };
import packageJson from "../../package.json" with { type: "json" };

export const root: string = fileURLToPath(new URL("../..", import.meta.url));
export const DEPENDENCIES: readonly string[] = Object.keys(packageJson.dependencies);
const run = promisify(execFile);

/** Installs from an empty cache, on a busy machine. */
export const MAX_NPM_INSTALL_MS = 600_000;
const MAX_RUN_MS = 600_000;

export interface Installed {
  readonly dir: string;
  write(file: string, text: string): Promise<void>;
  /** Runs a program in the project; rejects when it fails, with what it printed. */
  run(command: string, args: readonly string[], env?: NodeJS.ProcessEnv): Promise<string>;
  tsc(args: readonly string[]): Promise<string>;
  remove(): Promise<void>;
}

/**
 * A project with the published files of this package, and with its dependencies and the named packages of
 * this repository linked beside them. Nothing is packed, which would take a second and a half;
 * {@link npmInstall} does that.
 */
export async function install(beside: readonly string[]): Promise<Installed> {
  const dir = await newFolder();
  // Without it, a package.json above this folder would count.
  await writeFile(join(dir, "package.json"), "{}");
  const home = join(dir, "node_modules", "quorum-lock");
  for (const file of ["package.json", ...packageJson.files.flatMap(expandStar)]) {
    await cp(join(root, file), join(home, file), { recursive: true });
  }
  await linkPackages(dir, [...DEPENDENCIES, ...beside]);
  return projectIn(dir);
}

/** Links packages of this repository into the node_modules of `dir`. */
export async function linkPackages(dir: string, names: readonly string[]): Promise<void> {
  for (const name of new Set(names)) {
    const link = join(dir, "node_modules", name);
    await mkdir(join(link, ".."), { recursive: true });
    const home = name in benchJson.devDependencies ? join(root, "bench") : root;
    await symlink(join(home, "node_modules", name), link);
  }
}

/** A project in which npm installed the packed package, and others from the registry: `{ NAME: VERSION }`. */
export async function npmInstall(packages: Readonly<Record<string, string>>): Promise<Installed> {
  const dir = await newFolder();
  const tarball = await packInto(dir);
  const manifest = { private: true, dependencies: { "quorum-lock": `file:${tarball}`, ...packages } };
  await writeFile(join(dir, "package.json"), JSON.stringify(manifest));
  const quiet = ["--no-audit", "--no-fund", "--no-package-lock", "--loglevel=error", "--prefer-offline"];
  await run("npm", ["install", ...quiet], { cwd: dir, timeout: MAX_NPM_INSTALL_MS });
  return projectIn(dir);
}

/** The pages of docs/ that people write; the build of the site adds others. */
export function docsPages(): readonly string[] {
  return readdirSync(`${root}docs`, { recursive: true, encoding: "utf8" })
    .filter((file) => file.endsWith(".md") && !/^(\.vitepress|api)\//.test(file))
    .map((file) => `docs/${file}`);
}

/** The files that npm puts in the tarball. */
export async function packedFiles(): Promise<readonly string[]> {
  const { stdout } = await run("npm", ["pack", "--json", "--ignore-scripts", "--dry-run"], { cwd: root });
  const [{ files }] = JSON.parse(stdout) as [{ files: { path: string }[] }];
  return files.map(({ path }) => path);
}

/** Expands an entry of "files" in package.json, which may select a folder's files by their extension. */
function expandStar(entry: string): readonly string[] {
  const [folder = "", extension] = entry.split("*");
  if (extension === undefined) return [entry];
  return readdirSync(join(root, folder))
    .filter((file) => file.endsWith(extension))
    .map((file) => folder + file);
}

function newFolder(): Promise<string> {
  return mkdtemp(join(tmpdir(), "quorum-lock-package-"));
}

async function packInto(dir: string): Promise<string> {
  const args = ["pack", "--json", "--ignore-scripts", "--pack-destination", dir];
  const { stdout } = await run("npm", args, { cwd: root });
  const [{ filename }] = JSON.parse(stdout) as [{ filename: string }];
  return join(dir, filename);
}

function projectIn(dir: string): Installed {
  const inside: Installed = {
    dir,
    async write(file, text) {
      await mkdir(dirname(join(dir, file)), { recursive: true });
      await writeFile(join(dir, file), text);
    },
    async run(command, args, env = {}) {
      try {
        const { stdout } = await run(command, args, {
          cwd: dir,
          env: { ...process.env, ...env },
          timeout: MAX_RUN_MS,
        });
        return stdout;
      } catch (error) {
        const { stdout, stderr, message } = error as { stdout?: string; stderr?: string; message: string };
        throw new Error(`${message}\n${stdout}\n${stderr}`, { cause: error });
      }
    },
    tsc: (args) => inside.run(process.execPath, [join(root, "node_modules/typescript/bin/tsc"), ...args]),
    remove: () => rm(dir, { recursive: true, force: true }),
  };
  return inside;
}
