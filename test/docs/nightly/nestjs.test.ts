/**
 * The code of docs/jobs/nestjs.md in real NestJS applications with TypeORM, which listen and shut down as in
 * production.
 */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { npmInstall, root, type Installed } from "../package/installed.js";

const page = readFileSync(join(root, "docs/jobs/nestjs.md"), "utf8");
const blocks = [...page.matchAll(/^```typescript\n([\s\S]*?)^```$/gm)].map(([, code = ""]) => code);
const blockWith = (text: string): string => blocks.find((code) => code.includes(text)) ?? "";

/** Runs the application of the page until its first job has run. */
const MAIN_OF_PAGE = `
import { NestFactory } from "@nestjs/core";
import { AppModule } from "./app.module.js";

void NestFactory.create(AppModule).then(async (app) => {
  app.enableShutdownHooks();
  console.log = (text: string) => {
    process.stdout.write(text);
    process.kill(process.pid, "SIGTERM");
  };
  await app.listen(0, "127.0.0.1");
});
`;

/** A job that gets SIGTERM between two queries. */
const MAIN_WITH_TYPEORM = `
import { once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import { Global, Injectable, Module } from "@nestjs/common";
import { ConfigModule, ConfigService } from "@nestjs/config";
import { NestFactory } from "@nestjs/core";
import { CronExpression } from "@nestjs/schedule";
import { InjectRepository, TypeOrmModule } from "@nestjs/typeorm";
import { Cron, LockModule } from "quorum-lock/nestjs";
import { Entity, PrimaryColumn, Repository } from "typeorm";

@Entity()
class Invoice {
  @PrimaryColumn("integer") id!: number;
}

/** Closes in the first phase of the shutdown, as Prisma services do. TypeORM closes in the last. */
@Global()
@Module({})
class CacheModule {
  onModuleDestroy() {
    console.log("cache closed");
  }
}

@Injectable()
class Billing {
  constructor(@InjectRepository(Invoice) private readonly invoices: Repository<Invoice>) {}

  @Cron(CronExpression.EVERY_SECOND)
  async bill() {
    await this.invoices.insert({ id: 1 });
    process.kill(process.pid, "SIGTERM");
    await once(process, "SIGTERM");
    // Nothing happens in a correct shutdown, so there is no condition to wait for.
    await sleep(500);
    await this.invoices.insert({ id: 2 });
    console.log(await this.invoices.count() + " invoices");
  }

  // @ts-expect-error: the method would get the run instead of its default value.
  @Cron("0 3 * * *", { disabled: true })
  purge(days = 30) {
    return days;
  }
}

@Module({ imports: [TypeOrmModule.forFeature([Invoice])], providers: [Billing] })
class BillingModule {}

const locks = ${blockWith("forRootAsync")}
const database = TypeOrmModule.forRoot({ type: "sqljs", entities: [Invoice], synchronize: true });
const imports = [locks, database, CacheModule, BillingModule];

@Module({ imports: process.argv[2] === "first" ? imports : imports.reverse() })
class AppModule {}

void NestFactory.create(AppModule, { logger: ["error"] }).then(async (app) => {
  app.enableShutdownHooks();
  await app.listen(0, "127.0.0.1");
});
`;

/** Schedules every value of CronExpression, and prints how many there are. */
const MAIN_OF_EXPRESSIONS = `
import { CronExpression } from "@nestjs/schedule";
import { openLocker } from "quorum-lock/config";
import { createJobs } from "quorum-lock/jobs";

void openLocker({ backends: ["memory:"] }).then(async (locker) => {
  const expressions = Object.entries(CronExpression);
  for (const [name, cron] of expressions) await createJobs(locker).schedule(name, { cron }, () => undefined);
  await locker.close();
  console.log(String(expressions.length));
});
`;

const COMPILER_OPTIONS = {
  target: "es2022",
  module: "nodenext",
  types: ["node"],
  strict: true,
  skipLibCheck: true,
  rootDir: ".",
  outDir: "out",
  experimentalDecorators: true,
  emitDecoratorMetadata: true,
};

// New projects of version 11 use CommonJS, and those of version 12 use ES modules.
describe.each([
  { type: "commonjs", common: "11.2.14", core: "11.2.14", express: "11.2.14" },
  { type: "module", common: "12.7.2", core: "12.7.0", express: "12.6.3" },
])("an application of NestJS $core", ({ type, common, core, express }) => {
  let project: Installed;
  beforeAll(async () => {
    project = await npmInstall({
      "@nestjs/common": common,
      "@nestjs/config": "12.1.1",
      "@nestjs/core": core,
      "@nestjs/platform-express": express,
      "@nestjs/schedule": "12.0.2",
      "@nestjs/typeorm": "12.0.3",
      "@types/node": "20.19.43",
      "reflect-metadata": "0.2.2",
      rxjs: "7.8.2",
      "sql.js": "1.17.0",
      typeorm: "1.1.4",
    });
    await project.write("package.json", JSON.stringify({ type }));
    await project.write("tsconfig.json", JSON.stringify({ compilerOptions: COMPILER_OPTIONS }));
    await project.write("app.module.ts", blockWith("// app.module.ts"));
    await project.write("tasks.ts", blockWith("// tasks.ts").replace("EVERY_10_SECONDS", "EVERY_SECOND"));
    await project.write("page.ts", MAIN_OF_PAGE);
    await project.write("billing.ts", MAIN_WITH_TYPEORM);
    await project.write("expressions.ts", MAIN_OF_EXPRESSIONS);
    await project.tsc([]);
  });
  afterAll(() => project.remove());

  /** Resolves to the output and the exit status of a process that fails or ends by a signal. */
  const endOf = (args: readonly string[], env: NodeJS.ProcessEnv): Promise<unknown> =>
    project.run(process.execPath, args, { TZ: "UTC", ...env }).catch((error: Error) => error.cause);

  test("runs the jobs of the page", async () => {
    expect(await endOf(["out/page.js"], { QUORUM_LOCK_BACKENDS: "memory:" })).toMatchObject({
      stdout: expect.stringMatching(/scheduled job "Tasks.sendReminders"[^]*"nightly-report"[^]*reminders/),
      signal: "SIGTERM",
    });
  });

  test("fails to start without a backend", async () => {
    expect(await endOf(["out/page.js"], { QUORUM_LOCK_BACKENDS: undefined })).toMatchObject({
      stderr: expect.stringContaining("QUORUM_LOCK_BACKENDS"),
      code: 1,
    });
  });

  test.each(["first", "last"])(
    "keeps its database until the job ends, with LockModule %s",
    async (position) => {
      expect(await endOf(["out/billing.js", position], { REDIS_URL: "memory:" })).toMatchObject({
        stdout: "2 invoices\ncache closed\n",
        signal: "SIGTERM",
      });
    },
  );

  test("can use every value of CronExpression", async () => {
    expect(Number(await project.run(process.execPath, ["out/expressions.js"]))).toBeGreaterThan(80);
  });
});
