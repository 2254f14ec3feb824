import { Inject, Injectable, Module } from "@nestjs/common";
import { Cron, ScheduleModule } from "@nestjs/schedule";
import type { Locker } from "quorum-lock";
import { openLocker } from "quorum-lock/config";

@Injectable()
export class Reports {
  constructor(@Inject("LOCKER") private readonly locker: Locker) {}

  @Cron("0 * * * *")
  async send() {
    await this.locker.tryWithLock("report:hourly", { minHoldMs: 300_000 }, () => console.log("reporting"));
  }

  // Nest calls this after the last HTTP request has ended. For SIGTERM, call app.enableShutdownHooks().
  async onApplicationShutdown() {
    await this.locker.close({ drainMs: 20_000 });
  }
}

@Module({
  imports: [ScheduleModule.forRoot()],
  providers: [Reports, { provide: "LOCKER", useFactory: () => openLocker() }],
})
export class ReportsModule {}
