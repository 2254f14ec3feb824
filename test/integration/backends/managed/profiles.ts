/**
 * Imitations of managed services. Each is a real server with the restrictions that its provider documents.
 * None of them is the real service, so they can't reveal a restriction that the documentation omits.
 */
import type { ServerName } from "../../../../scripts/servers.mjs";
import { askMysql, askPostgres } from "../../cli/with-servers.js";
import type { Kit } from "../../../support/kit.js";
import { startCluster, startRedis } from "../../../support/servers/redis-server.js";
import { startPgbouncer } from "../../../support/servers/start-pgbouncer.js";
import { startMysql, startPostgres } from "../../../support/servers/start-sql.js";
import { startTcpProxy } from "../../../support/servers/tcp-proxy.js";

interface Imitation {
  /** In the form that the docs give for the service. */
  readonly url: string;
  /** The settings that the docs ask for. */
  readonly env?: Readonly<Record<string, string>>;
  /** Suspends a serverless database. The next connection wakes it. */
  readonly sleep?: () => Promise<void>;
}

export interface Profile {
  readonly service: string;
  /** `check` can't read a setting that locks depend on, so it must not call the server healthy. */
  readonly hidesSettings?: true;
  readonly server: ServerName;
  /** The provider's pages that the restrictions come from. */
  readonly sources: readonly string[];
  readonly runsInCi?: true;
  /** False for a Cluster, which is always the only backend. */
  readonly changesServers?: false;
  readonly start: (after: Kit["after"]) => Promise<Imitation>;
}

/** No provider hands out a superuser. */
const APP_ROLE = "CREATE ROLE app LOGIN; GRANT CREATE ON DATABASE postgres TO app;";
const asApp = (url: string): string => url.replace("postgres@", "app@");

/** Makes a built-in function raise an error. */
export function rejecting(signature: string, returns: string, error: string): string {
  const name = signature.replace(/\(.*/, "");
  return `ALTER FUNCTION pg_catalog.${signature} RENAME TO original_${name};
    CREATE FUNCTION pg_catalog.${signature} RETURNS ${returns} LANGUAGE plpgsql AS $$ BEGIN RAISE EXCEPTION ${error}; END $$;`;
}

export function auroraInstance(name: string): string {
  return `CREATE OR REPLACE FUNCTION pg_catalog.aurora_db_instance_identifier() RETURNS text LANGUAGE sql AS $$ SELECT '${name}' $$;`;
}

export function auroraVolume(startLsn: string): string {
  return `CREATE OR REPLACE FUNCTION pg_catalog.aurora_volume_logical_start_lsn() RETURNS pg_lsn LANGUAGE sql AS $$ SELECT '${startLsn}'::pg_lsn $$;`;
}

export const LIKE_AURORA: string = `
  ${rejecting("pg_current_wal_lsn()", "pg_lsn", "'wal_level must be set to ''logical''' USING ERRCODE = '55000'")}
  ${rejecting("pg_walfile_name(pg_lsn)", "text", "'Function pg_walfile_name() is currently not supported for Aurora' USING ERRCODE = '0A000'")}
  CREATE FUNCTION pg_catalog.aurora_version() RETURNS text LANGUAGE sql AS $$ SELECT '15.12.3' $$;
  ${auroraVolume("0/402E2F0")}
  ${auroraInstance("writer-1")}`;

/** The providers answer these commands with "unknown command". */
export function without(commands: string): string[] {
  return commands.split(" ").flatMap((command) => ["--rename-command", command, ""]);
}

const NOT_ON_ELASTICACHE = "BGREWRITEAOF BGSAVE CONFIG DEBUG MIGRATE REPLICAOF SAVE SLAVEOF SHUTDOWN SYNC";

function stopped<S extends { stop(): unknown }>(server: S, after: Kit["after"]): S {
  after(() => server.stop());
  return server;
}

export const PROFILES: readonly Profile[] = [
  {
    service: "Aurora PostgreSQL",
    server: "postgres",
    sources: [
      "https://docs.aws.amazon.com/AmazonRDS/latest/AuroraUserGuide/aurora_db_instance_identifier.html",
      "https://docs.aws.amazon.com/AmazonRDS/latest/AuroraUserGuide/aurora_volume_logical_start_lsn.html",
      "https://docs.aws.amazon.com/AmazonRDS/latest/AuroraUserGuide/Concepts.AuroraHighAvailability.html",
      // We found no page by AWS that lists the rejected WAL functions. These reports quote the error.
      "https://github.com/jobinau/pg_gather/issues/9",
      "https://github.com/mackerelio/mackerel-agent-plugins/pull/804",
    ],
    runsInCi: true,
    async start(after) {
      const { url } = stopped(await startPostgres(), after);
      await askPostgres(url, LIKE_AURORA + APP_ROLE);
      return { url: asApp(url) };
    },
  },
  {
    service: "Neon",
    server: "pgbouncer",
    sources: [
      "https://neon.tech/docs/reference/compatibility",
      "https://neon.tech/docs/connect/connection-pooling",
      "https://neon.tech/docs/introduction/compute-lifecycle",
    ],
    async start(after) {
      const args = ["-c", "fsync=off", "-c", "neon.timeline_id=de200bd42b49cc1814412c7e592dd6e9"];
      const server = stopped(await startPostgres({ args }), after);
      await askPostgres(server.url, APP_ROLE);
      const pooler = stopped(await startPgbouncer(server.port, { poolSize: 10 }), after);
      const proxy = await startTcpProxy({ targetPort: Number(new URL(pooler.url).port) });
      after(() => proxy.close());
      return {
        url: `postgres://app@127.0.0.1:${proxy.port}/postgres`,
        // Connections are closed, the server gets a new process, and the next login takes seconds.
        async sleep() {
          await server.restart("kept");
          proxy.drop();
          proxy.cut();
          setTimeout(() => proxy.heal(), 3_000);
        },
      };
    },
  },
  {
    service: "Supabase",
    server: "pgbouncer",
    // Its transaction mode has no prepared statements and no session state. We use PgBouncer, not Supavisor.
    sources: [
      "https://supabase.com/docs/guides/database/connecting-to-postgres",
      "https://supabase.com/docs/guides/database/postgres/roles-superuser",
    ],
    async start(after) {
      const server = stopped(await startPostgres(), after);
      await askPostgres(server.url, APP_ROLE);
      const pooler = stopped(await startPgbouncer(server.port, { poolSize: 2 }), after);
      return { url: `${asApp(pooler.url)}?supa=base-pooler.x` };
    },
  },
  {
    service: "RDS for MySQL",
    server: "mysql-8.4",
    sources: ["https://docs.aws.amazon.com/AmazonRDS/latest/UserGuide/UsingWithRDS.MasterAccounts.html"],
    async start(after) {
      const { url, port } = stopped(await startMysql("mysql-8.4"), after);
      // Less than the master user has. Above all, there is no SUPER and no SYSTEM_VARIABLES_ADMIN.
      await askMysql(
        url,
        "CREATE DATABASE app; CREATE USER app; GRANT SELECT, INSERT, UPDATE, DELETE, CREATE ON app.* TO app",
      );
      return { url: `mysql://app@127.0.0.1:${port}/app` };
    },
  },
  {
    service: "Azure Cache for Redis",
    server: "redis-6",
    sources: [
      "https://learn.microsoft.com/azure/azure-cache-for-redis/cache-configure#redis-commands-not-supported-in-azure-cache-for-redis",
    ],
    async start(after) {
      const args = without(`${NOT_ON_ELASTICACHE} ACL PSYNC REPLCONF`);
      return stopped(await startRedis({ server: "redis-6", password: "access-key", args }), after);
    },
  },
  {
    service: "ElastiCache",
    server: "redis-7",
    sources: ["https://docs.aws.amazon.com/AmazonElastiCache/latest/dg/ClientConfig.RestrictedCommands.html"],
    start: async (after) => stopped(await startRedis({ args: without(NOT_ON_ELASTICACHE) }), after),
  },
  {
    service: "ElastiCache Serverless",
    hidesSettings: true,
    server: "redis-7",
    sources: [
      "https://docs.aws.amazon.com/AmazonElastiCache/latest/dg/SupportedCommands.html",
      "https://docs.aws.amazon.com/AmazonElastiCache/latest/dg/RedisConfiguration.html",
      // AWS doesn't say which commands scripts may call. These reports quote the error for TIME.
      "https://github.com/cristipufu/aspnetcore-redis-rate-limiting/issues/154",
      "https://github.com/otovo/redis-rate-limiters/pull/11",
    ],
    changesServers: false,
    async start(after) {
      const removed = without(`${NOT_ON_ELASTICACHE} PSYNC KEYS MEMORY OBJECT PSUBSCRIBE WAIT TIME`);
      // We assume that scripts can't call the other commands without a key either.
      const user = "--user app on >secret ~* &* +@all -info -scan -dbsize -publish".split(" ");
      const args = [...removed, ...user, "--maxmemory-policy", "volatile-lru"];
      const { nodes } = stopped(await startCluster({ nodes: 3, args }), after);
      const url = `redis+cluster://app:secret@127.0.0.1:${nodes[0]?.port}`;
      return { url, env: { QUORUM_LOCK_RESTART_GUARD: "off" } };
    },
  },
  {
    service: "MemoryDB",
    hidesSettings: true,
    server: "redis-7",
    sources: ["https://docs.aws.amazon.com/memorydb/latest/devguide/restrictedcommands.html"],
    changesServers: false,
    async start(after) {
      // An append-only file stands in for its transaction log.
      const args = without(`${NOT_ON_ELASTICACHE} MODULE PSYNC`);
      const { nodes } = stopped(await startCluster({ nodes: 3, appendOnly: "always", args }), after);
      return { url: `redis+cluster://127.0.0.1:${nodes[0]?.port}?durable=true` };
    },
  },
];
