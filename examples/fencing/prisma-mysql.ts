import { PrismaMariaDb } from "@prisma/adapter-mariadb";
import type { Lease } from "quorum-lock";
import { checkMysqlToken } from "quorum-lock/guard/mysql";
import { PrismaClient } from "./generated/prisma/client.js";

const MARKS = { table: "shop.quorum_lock_marks" };

export function connect(url: string): PrismaClient {
  return new PrismaClient({ adapter: new PrismaMariaDb(url, { useTextProtocol: true }) });
}

export async function setBalance(prisma: PrismaClient, lease: Lease, id: number, balance: number) {
  await prisma.$transaction(async (tx) => {
    await checkMysqlToken({ query: (sql) => tx.$queryRawUnsafe(sql) }, lease, MARKS);
    await tx.accounts.update({ where: { id }, data: { balance } });
  });
}
