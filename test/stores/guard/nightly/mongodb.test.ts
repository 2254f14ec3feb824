/** Mongoose 6 to 9 come with versions 4 to 7 of the driver. */
import { createRequire } from "node:module";
import { join } from "node:path";
import type { Mongoose } from "mongoose";
import { afterAll } from "vitest";
import { npmInstall, type Installed } from "../../../docs/package/installed.js";
import { describeMongodbGuard } from "../mongodb.cases.js";

const projects: Installed[] = [];
afterAll(() => Promise.all(projects.map((project) => project.remove())));

for (const version of ["6", "7", "8", "9"]) {
  const install = async (): Promise<typeof Mongoose> => {
    const project = await npmInstall({ mongoose: version });
    projects.push(project);
    return (createRequire(join(project.dir, "package.json"))("mongoose") as Mongoose)
      .Mongoose as typeof Mongoose;
  };
  await describeMongodbGuard(version, install, { isThorough: true });
}
