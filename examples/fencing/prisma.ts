import type { Lease } from "quorum-lock";
import { checkPostgresToken } from "quorum-lock/guard/postgres";
import type { PrismaClient } from "./generated/prisma/client.js";

export async function setBalance(prisma: PrismaClient, lease: Lease, id: number, balance: number) {
  await prisma.$transaction(async (tx) => {
    await tx.$executeRaw`SET LOCAL idle_in_transaction_session_timeout = '10s'`;
    await checkPostgresToken({ query: (sql) => tx.$queryRawUnsafe(sql) }, lease);
    await tx.accounts.update({ where: { id }, data: { balance } });
  });
}
