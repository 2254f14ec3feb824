/** One bug for each condition in an adapter that protects a guarantee. */
import { byTest, edit, editString, type Bug } from "../bug.js";

const REDIS_LUA = "src/backends/redis/lua";
const REDIS_STORE = "src/backends/redis/store";
const POSTGRES_STATEMENTS = "src/backends/postgres/statements";
const POSTGRES_STORE = "src/backends/postgres/store";
const MYSQL_STATEMENTS = "src/backends/mysql/statements";
const MYSQL_STORE = "src/backends/mysql/store";
const SQLITE_STORE = "src/backends/sqlite/store";
const MONGODB_STORE = "src/backends/mongodb/store";
const MONGODB_UPDATE_ALL = "src/backends/mongodb/update-all";
const ETCD_STORE = "src/backends/etcd/store";
const ETCD_METADATA_KEYS = "src/backends/etcd/metadata-keys";
const ETCD_LOCK_LEASES = "src/backends/etcd/lock-leases";
const CONSUL_STORE = "src/backends/consul/store";
const ZOOKEEPER_STORE = "src/backends/zookeeper/store";
const MEMCACHED_STORE = "src/backends/memcached/store";
const MEMCACHED_CONNECTION = "src/backends/memcached/connection";
const MEMCACHED_ITEMS = "src/backends/memcached/items";

const CONFORMANCE = "test/integration/backends/conformance.slow.test.ts";
const REDIS_CONFORMANCE = "test/integration/backends/conformance/redis.test.ts";
const CONDITIONS = "test/integration/backends/conditions.slow.test.ts";
const REDIS_SCRIPTS_TEST = "test/integration/backends/redis/scripts.slow.test.ts";
const RESTARTS_TEST = "test/integration/backends/several/restarts.slow.test.ts";
const REDIS_DATA_LOSS_TEST = "test/integration/backends/redis/data-loss.slow.test.ts";
const REDIS_SENTINELS_TEST = "test/integration/backends/redis/sentinels.slow.test.ts";
const POSTGRES_RACES_TEST = "test/integration/backends/postgres/races.slow.test.ts";
const MYSQL_RACES_TEST = "test/integration/backends/mysql/races.slow.test.ts";
const MYSQL_FAILOVER_TEST = "test/integration/backends/mysql/failover.nightly.test.ts";
const MYSQL_UNFLUSHED_TEST = "test/integration/backends/mysql/unflushed.nightly.test.ts";
const SQLITE_DISK_SYNC_TEST = "test/integration/backends/sqlite/disk-sync.slow.test.ts";
const SQLITE_REBOOT_TEST = "test/integration/backends/sqlite/reboot.slow.test.ts";
const MONGODB_REPLICATION_TEST = "test/integration/backends/mongodb/replication.nightly.test.ts";
const MONGODB_FAULTS_TEST = "test/integration/backends/mongodb/faults.slow.test.ts";
const ETCD_CONFORMANCE = "test/integration/backends/conformance/etcd.test.ts";
const ETCD_EXTENSION_TEST = "test/integration/backends/etcd/extension.slow.test.ts";
const ZOOKEEPER_DATA_LOSS_TEST = "test/integration/backends/zookeeper/data-loss.slow.test.ts";
const MEMCACHED_FAULTS_TEST = "test/integration/backends/memcached/faults.slow.test.ts";
const MEMCACHED_CONFORMANCE = "test/integration/backends/conformance/memcached.test.ts";

const BY_MODEL = byTest(CONFORMANCE, "gets the same answers to random operations as the model");

export const ADAPTER_BUGS: readonly Bug[] = [
  {
    name: "Redis: a swap ignores the metadata record",
    edits: [
      editString(
        REDIS_LUA,
        "if metadataKey and call('GET', metadataKey) ~= expectedMetadata then",
        "if false then",
      ),
    ],
    caughtBy: byTest(REDIS_CONFORMANCE, "a swap conflicts if a quarantine has begun"),
  },
  {
    name: "Redis: a swap ignores the incarnation",
    edits: [
      editString(
        REDIS_LUA,
        "if expectedIncarnation ~= '' and currentIncarnation() ~= expectedIncarnation then",
        "if false then",
      ),
    ],
    caughtBy: byTest(REDIS_CONFORMANCE, "a swap conflicts if a rival's lock has been evicted"),
  },
  {
    name: "Redis: a swap ignores the stored lock",
    edits: [editString(REDIS_LUA, "(call('GET', lockKey) or '') ~= expectedLock or", "")],
    caughtBy: byTest(REDIS_CONFORMANCE, "a swap conflicts if only the owner has changed"),
  },
  {
    name: "Redis: a swap ignores the stored counter",
    edits: [editString(REDIS_LUA, "or (call('GET', counterKey) or '') ~= expectedCounter", "")],
    caughtBy: byTest(REDIS_CONFORMANCE, "a swap conflicts if only the counter has changed"),
  },
  {
    name: "Redis: a swap moves an expiry in either direction",
    edits: [editString(REDIS_LUA, "if isLater == (expireOption == 'GT') then", "if true then")],
    caughtBy: byTest(REDIS_CONFORMANCE, "a late extension doesn't undo a longer one"),
  },
  {
    name: "Redis: a swap doesn't renew an unchanged counter",
    edits: [editString(REDIS_LUA, "elseif counterExpiresAt ~= '' then", "elseif false then")],
    caughtBy: byTest(CONDITIONS, "a swap prolongs the retention of a counter that stays the same"),
  },
  {
    name: "Redis: a swap without a lock ends a reservation",
    edits: [
      editString(REDIS_LUA, "if expectedLock ~= '' and not reservedFor then", "if expectedLock ~= '' then"),
    ],
    caughtBy: byTest(REDIS_SCRIPTS_TEST, "a write that takes no lock leaves a reservation alone"),
  },
  {
    name: "Redis: a flushed server counts as intact",
    edits: [editString(REDIS_LUA, "hasRun({'flushall', 'flushdb', 'swapdb'})", "false")],
    caughtBy: byTest(RESTARTS_TEST, "after a flush grant no lock until a frozen holder's lease has expired"),
  },
  {
    name: "Redis: a server that hides its commands counts as intact",
    edits: [
      editString(
        REDIS_LUA,
        "not has(commands, 'cmdstat_info:') then return false, false end",
        "not has(commands, 'cmdstat_info:') then commands = '' end",
      ),
    ],
    caughtBy: byTest(RESTARTS_TEST, "if they hide INFO commandstats"),
  },
  {
    name: "Redis: the incarnation omits the replication id",
    edits: [editString(REDIS_LUA, "return runId .. '.' .. replicationId", "return runId .. '.any'", 4)],
    caughtBy: byTest(REDIS_DATA_LOSS_TEST, "is quarantined after a failover and back"),
  },
  {
    name: "Redis: a server without a replication id counts as old",
    edits: [editString(REDIS_LUA, "if not has(info, '\\\\nmaster_replid:') then", "if false then")],
    caughtBy: byTest("test/integration/backends/redis/no-replication-id.slow.test.ts", "never counts as old"),
  },
  {
    name: "Redis: a backup hides the reload of a snapshot",
    edits: [editString(REDIS_LUA, "hasRun({'debug'})", "false")],
    caughtBy: byTest(REDIS_DATA_LOSS_TEST, "is quarantined if a backup follows the reload"),
  },
  {
    name: "Redis: a former replica passes for a backup once its backlog is freed",
    edits: [
      editString(REDIS_LUA, "hasRun({'replicaof', 'slaveof', 'failover', 'config|resetstat'})", "false"),
    ],
    caughtBy: byTest(REDIS_DATA_LOSS_TEST, "after a time as a replica, even if its backlog is freed"),
  },
  {
    name: "Redis: a former replica passes for a backup once its statistics are reset too",
    edits: [editString(REDIS_LUA, ", 'config|resetstat'", "")],
    caughtBy: byTest(REDIS_DATA_LOSS_TEST, "after a time as a replica, even if both happen"),
  },
  {
    name: "Redis: the incarnation omits evictions",
    edits: [editString(REDIS_LUA, "(field('evicted_keys:') or '0')", "'0'", 4)],
    caughtBy: byTest(REDIS_CONFORMANCE, "a swap conflicts if a rival's lock has been evicted"),
  },
  {
    name: "Redis: the metadata record is written to any server",
    edits: [editString(REDIS_LUA, "if ARGV[3] ~= '' and string.find(", "if false and string.find(")],
    caughtBy: byTest(CONFORMANCE, "writes the metadata record only to the server that was read"),
  },
  {
    name: "Redis: the metadata record is replaced unseen",
    edits: [editString(REDIS_LUA, "if (redis.call('GET', KEYS[1]) or '') ~= ARGV[1] then", "if false then")],
    caughtBy: byTest(REDIS_CONFORMANCE, "the metadata record is only replaced as it was read"),
  },
  {
    name: "Redis: a replica answers reads",
    edits: [editString(REDIS_LUA, "if roleOrError == 'slave' then", "if false then")],
    caughtBy: byTest(
      "test/integration/backends/redis/faults.slow.test.ts",
      "even a read once it has been demoted",
    ),
  },
  {
    name: "Redis: a fast release ignores the owner",
    edits: [editString(REDIS_LUA, "lock and find(lock, owner, 1, true) == 1", "lock", 2)],
    caughtBy: byTest(CONFORMANCE, "a release by the owner frees the lock at once, and any other is"),
  },
  {
    name: "Redis: a waiter that leaves frees any lock",
    edits: [editString(REDIS_LUA, "if reservedFor == ticketId then", "if true then")],
    caughtBy: byTest(CONDITIONS, "a waiter that leaves doesn't free the lock"),
  },
  {
    name: "Redis: the fast path ignores the metadata record",
    edits: [
      editString(
        REDIS_LUA,
        "expectedMetadata == '' or redis.call('GET', KEYS[#KEYS]) == expectedMetadata",
        "true",
      ),
    ],
    caughtBy: byTest(CONFORMANCE, "a manual quarantine takes effect in every open session"),
  },
  {
    name: "Redis: the fast path ignores the incarnation",
    edits: [editString(REDIS_LUA, "if metadataMatches and checksIncarnation then", "if false then")],
    caughtBy: byTest(REDIS_DATA_LOSS_TEST, "is quarantined within a second after an eviction"),
  },
  {
    name: "Redis: a fast acquire takes a held key",
    edits: [editString(REDIS_LUA, "if not lock or ticket and reservedFor == ticket.id then", "if true then")],
    caughtBy: byTest(CONFORMANCE, "a rejected acquire changes nothing"),
  },
  {
    name: "Redis: a fast acquire takes another waiter's reservation",
    edits: [editString(REDIS_LUA, "or ticket and reservedFor == ticket.id then", "or reservedFor then")],
    caughtBy: byTest(CONFORMANCE, "a waiter that leaves passes its reservation to the next one"),
  },
  {
    name: "Redis: a fast acquire takes any lock for its own",
    edits: [editString(REDIS_LUA, "if holder == owner then", "if holder then")],
    caughtBy: byTest(CONFORMANCE, "a rejected acquire changes nothing"),
  },
  {
    name: "Redis: a fast acquire accepts a proposal from the future",
    edits: [editString(REDIS_LUA, "clamped > now + skewMicros or", "")],
    caughtBy: byTest(CONFORMANCE, "a proposal far from the backend's clock is clamped"),
  },
  {
    name: "Redis: a fast acquire accepts a proposal from the past",
    edits: [editString(REDIS_LUA, "or clamped < now - skewMicros", "")],
    caughtBy: byTest(CONFORMANCE, "a proposal far from the backend's clock is clamped"),
  },
  {
    name: "Redis: a fast acquire ignores a higher counter",
    edits: [editString(REDIS_LUA, "if counter >= clamped then", "if false then")],
    caughtBy: byTest(CONFORMANCE, "the fence is the proposal, or the counter plus one"),
  },
  {
    name: "Redis: a fast acquire repeats a fence that equals its proposal",
    edits: [editString(REDIS_LUA, "counter >= clamped", "counter > clamped")],
    caughtBy: byTest(CONFORMANCE, "the fence is the proposal, or the counter plus one if that is larger"),
  },
  {
    name: "Redis: a fast acquire overflows the counter",
    edits: [editString(REDIS_LUA, "if isFull then", "if false then")],
    caughtBy: byTest(CONFORMANCE, "fences are exact up to 2^53 - 2, after which a key gets none, and"),
  },
  {
    name: "Redis: a waiter removes the holder's expiry",
    edits: [editString(REDIS_LUA, ", 'KEEPTTL')", ")")],
    caughtBy: byTest(REDIS_SCRIPTS_TEST, "a waiter marks the lock"),
  },
  {
    name: "Redis: a fast extension ignores the owner",
    edits: [editString(REDIS_LUA, "if holder ~= owner then", "if false then")],
    caughtBy: byTest(CONFORMANCE, "an extend of another owner's lock is rejected and changes nothing"),
  },
  {
    name: "Redis: a fast raise ignores the fence",
    edits: [editString(REDIS_LUA, "if fence and holderFence + 0 ~= fence + 0 then", "if false then")],
    caughtBy: byTest(CONFORMANCE, "a raise needs the owner and the fence of a lock, or it is rejected and"),
  },
  {
    name: "Redis: a fast extension lowers the counter",
    edits: [editString(REDIS_LUA, "if counter and counter >= token + 0 then", "if false then")],
    caughtBy: byTest(CONFORMANCE, "an extend stores the token, keeps the fence, and never shortens the"),
  },
  {
    name: "Redis: a fast extension doesn't raise the counter",
    edits: [editString(REDIS_LUA, "if counter and counter >= token + 0 then", "if counter then")],
    caughtBy: byTest(CONFORMANCE, "an extend stores the token"),
  },
  {
    name: "Redis: a fast extension shortens the lock",
    edits: [editString(REDIS_LUA, "hasExpiry and remainingMs < wantedMs then", "wantedMs > 0 then")],
    caughtBy: byTest(CONFORMANCE, "a lock of one day keeps its expiry when it is refused to a waiter"),
  },
  {
    name: "Redis: a counter expires before a long lock",
    edits: [editString(REDIS_LUA, "lockMs > aheadMs and lockMs or aheadMs", "aheadMs")],
    caughtBy: byTest(CONFORMANCE, "the counter's retention counts from the expiry of its lock"),
  },
  {
    name: "Redis: a counter expires while it is ahead of the clock",
    edits: [editString(REDIS_LUA, "lockMs > aheadMs and lockMs or aheadMs", "lockMs")],
    caughtBy: byTest(CONFORMANCE, "a counter that is ahead of the clock is kept for longer than the"),
  },
  {
    name: "Redis: an extension keeps a counter only for as long as its own token needs",
    edits: [editString(REDIS_LUA, "math.max(counter or 0, token))", "token + 0)")],
    caughtBy: BY_MODEL,
  },
  {
    name: "Redis: the uptime is rounded up",
    edits: [edit(REDIS_STORE, "Number(intactSeconds) - 1", "Number(intactSeconds)")],
    caughtBy: byTest(REDIS_CONFORMANCE, "reports the lowest uptime"),
  },
  {
    name: "Redis: a backup hides a restart",
    edits: [
      edit(
        REDIS_STORE,
        "`${originOfDataSet({ ...current, replicationId })}.${current.evictions}`",
        "originOf(recorded.incarnation)",
      ),
    ],
    caughtBy: byTest(REDIS_DATA_LOSS_TEST, "is quarantined if a backup follows a restart"),
  },
  {
    name: "Redis: a backup hides an eviction",
    edits: [
      edit(
        REDIS_STORE,
        "`${originOfDataSet({ ...current, replicationId })}.${current.evictions}`",
        "originOfDataSet({ ...current, replicationId })",
      ),
    ],
    caughtBy: byTest(REDIS_DATA_LOSS_TEST, "is quarantined if a backup follows an eviction"),
  },
  {
    name: "Redis: the fast path trusts a record from before a restart",
    edits: [edit(REDIS_STORE, "if (isCurrent) this.fast.markVerified", "this.fast.markVerified")],
    caughtBy: byTest(REDIS_DATA_LOSS_TEST, "has no fast path after a restart"),
  },
  {
    name: "Redis: a script on a Cluster doesn't declare the counter",
    edits: [edit("src/backends/redis/keys", "[lock, `${lock.slice(0, -1)}f`]", "[lock]")],
    caughtBy: byTest("test/integration/backends/redis/resharding.slow.test.ts", "grants no lower token"),
  },
  {
    name: "Redis: the fast path stays enabled on a new connection",
    edits: [edit("src/backends/redis/fast-path", "this.#verifiedOn === generation &&", "")],
    caughtBy: byTest(REDIS_DATA_LOSS_TEST, "has no fast path after a restart"),
  },
  {
    name: "Sentinel: the reply of an unconfirmed primary counts",
    edits: [
      edit("src/backends/redis/confirmed-primary", "this.#isConfirmed ? undefined :", "true ? undefined :"),
    ],
    caughtBy: byTest(REDIS_SENTINELS_TEST, "the first reply after a pause"),
  },
  {
    name: "Sentinel: a Sentinel without a majority confirms the primary",
    edits: [edit("src/backends/redis/sentinel-majority", "if (needed === 0)", "if (true)")],
    caughtBy: byTest(REDIS_SENTINELS_TEST, "the first reply after a pause"),
  },
  {
    name: "Redis extends another owner's lock",
    edits: [editString(REDIS_LUA, "if holder ~= owner then", "if false then")],
    caughtBy: byTest(REDIS_CONFORMANCE, "another owner"),
  },
  {
    name: "a waiter that Redis refuses resets the holder's expiry",
    edits: [
      editString(
        REDIS_LUA,
        "encodeLock(holder, holderFence, true), 'KEEPTTL')",
        "encodeLock(holder, holderFence, true), 'PX', ttlMs)",
      ),
    ],
    caughtBy: byTest(REDIS_CONFORMANCE, "joins the wait queue"),
  },

  {
    name: "PostgreSQL: an extension keeps a counter only for as long as its own token needs",
    edits: [edit(POSTGRES_STATEMENTS, '"greatest(l.counter, token)", "$7"', '"token", "$7"')],
    caughtBy: BY_MODEL,
  },
  {
    name: "PostgreSQL: rows that a policy hides look missing",
    edits: [edit(POSTGRES_STORE, "if (metadata === undefined) await rejectHiddenRows(connection);", "")],
    caughtBy: byTest("test/integration/backends/postgres/settings.slow.test.ts", "row-level security"),
  },
  {
    name: "PostgreSQL: a version is only the transaction id",
    edits: [editString(POSTGRES_STATEMENTS, "l.xmin, encode(sha256(record_send(l)), 'base64'))", "l.xmin)")],
    caughtBy: byTest(
      "test/integration/backends/postgres/unflushed-release.slow.test.ts",
      "rejects a write that is based on the lost release, although a grant",
    ),
  },
  {
    name: "PostgreSQL: a write that has succeeded isn't flushed",
    edits: [
      edit(
        POSTGRES_STATEMENTS,
        "CASE WHEN NOT EXISTS (SELECT FROM ${written})",
        "CASE WHEN true OR EXISTS (SELECT FROM ${written})",
      ),
    ],
    caughtBy: byTest("test/integration/backends/postgres/flushes.slow.test.ts", "waits for the disk"),
  },
  {
    name: "PostgreSQL: a swap ignores the row's version",
    edits: [edit(POSTGRES_STATEMENTS, "WHERE ${VERSION} = $7", "WHERE true")],
    caughtBy: byTest(CONDITIONS, "a swap conflicts if a rival has locked the key"),
  },
  {
    name: "PostgreSQL: a swap recreates a deleted row",
    edits: [edit(POSTGRES_STATEMENTS, "$7::text IS NULL OR EXISTS", "$7::text IS NULL OR true OR EXISTS")],
    caughtBy: byTest(CONDITIONS, "a swap conflicts if the record has been lost with all other data"),
  },
  {
    name: "PostgreSQL: a swap ignores the metadata record",
    edits: [
      edit(
        POSTGRES_STATEMENTS,
        "WHERE key = $1)) AND ($8::text IS NULL",
        "WHERE key = $1)) AND (true OR $8::text IS NULL",
      ),
    ],
    caughtBy: byTest(CONDITIONS, "a swap conflicts if a quarantine has begun"),
  },
  {
    name: "PostgreSQL: a batch ignores the rows' versions",
    edits: [edit(POSTGRES_STATEMENTS, "wait_queue = NULL WHERE", "wait_queue = NULL WHERE true OR")],
    caughtBy: byTest(POSTGRES_RACES_TEST, "a batch doesn't replace"),
  },
  {
    name: "PostgreSQL: a batch recreates deleted rows",
    edits: [edit(POSTGRES_STATEMENTS, "WHERE ${looksUnchanged} AND", "WHERE true AND")],
    caughtBy: byTest(CONDITIONS, "a swap conflicts if the record has been lost with all other data"),
  },
  {
    name: "PostgreSQL: a batch ignores the metadata record",
    edits: [
      edit(
        POSTGRES_STATEMENTS,
        "${looksUnchanged} AND ($8::text IS NULL",
        "${looksUnchanged} AND (true OR $8::text IS NULL",
      ),
    ],
    caughtBy: byTest(CONDITIONS, "a swap conflicts if a quarantine has begun"),
  },
  {
    name: "PostgreSQL: a fast acquire ignores the metadata record",
    edits: [edit(POSTGRES_STATEMENTS, "WHERE ${metadataMatches} )", "WHERE true OR ${metadataMatches})")],
    caughtBy: byTest(CONFORMANCE, "a manual quarantine takes effect in every open session"),
  },
  {
    name: "PostgreSQL: a fast acquire takes a key that was locked meanwhile",
    edits: [edit(POSTGRES_STATEMENTS, "WHERE (l.expires_at <= clock_timestamp() AND", "WHERE (")],
    caughtBy: byTest(POSTGRES_RACES_TEST, "has just been locked"),
  },
  {
    name: "PostgreSQL: a fast acquire takes a reservation that was made meanwhile",
    edits: [edit(POSTGRES_STATEMENTS, "AND (l.key, l.owner) IN (SELECT asked_key, address FROM seen)", "")],
    caughtBy: byTest(POSTGRES_RACES_TEST, "has just been reserved"),
  },
  {
    name: "PostgreSQL: a fast acquire overflows the counter",
    edits: [edit(POSTGRES_STATEMENTS, "AND l.counter < ${MAX_FENCE}", "")],
    caughtBy: byTest(CONFORMANCE, "fences are exact up to 2^53 - 2, after which a key gets none, and"),
  },
  {
    name: "PostgreSQL: a fast acquire's fence ignores the counter",
    edits: [
      edit(POSTGRES_STATEMENTS, "fence = greatest(l.counter + 1, EXCLUDED.fence)", "fence = EXCLUDED.fence"),
    ],
    caughtBy: byTest(CONFORMANCE, "contenders that take turns get strictly increasing fences"),
  },
  {
    name: "PostgreSQL: a fast acquire lowers the counter",
    edits: [
      edit(
        POSTGRES_STATEMENTS,
        "counter = greatest(l.counter + 1, EXCLUDED.fence)",
        "counter = EXCLUDED.fence",
      ),
    ],
    caughtBy: byTest(CONFORMANCE, "contenders that take turns get strictly increasing fences"),
  },
  {
    name: "PostgreSQL: a fast acquire accepts a proposal from the future",
    edits: [
      edit(
        POSTGRES_STATEMENTS,
        "least(greatest(proposal, now - $7::bigint), now + $7::bigint)",
        "greatest(proposal, now - $7::bigint)",
      ),
    ],
    caughtBy: byTest(CONFORMANCE, "a proposal far from the backend's clock is clamped"),
  },
  {
    name: "PostgreSQL: a fast acquire accepts a proposal from the past",
    edits: [edit(POSTGRES_STATEMENTS, "greatest(proposal, now - $7::bigint)", "proposal")],
    caughtBy: byTest(CONFORMANCE, "a proposal far from the backend's clock is clamped"),
  },
  {
    name: "PostgreSQL: a fast extension ignores the owner",
    edits: [edit(POSTGRES_STATEMENTS, "AND l.owner = asker AND l.fence =", "AND l.fence =")],
    caughtBy: byTest(CONFORMANCE, "an extend of another owner's lock is rejected"),
  },
  {
    name: "PostgreSQL: a fast raise ignores the fence",
    edits: [edit(POSTGRES_STATEMENTS, "AND l.fence = coalesce(granted, l.fence)", "")],
    caughtBy: byTest(CONFORMANCE, "a raise needs the owner and the fence of a lock, or it is rejected and"),
  },
  {
    name: "PostgreSQL: a fast extension revives an expired lock",
    edits: [edit(POSTGRES_STATEMENTS, "AND ${isHeld} AND ${metadataMatches}", "AND ${metadataMatches}")],
    caughtBy: byTest(CONFORMANCE, "an expired lock counts as none for each operation"),
  },
  {
    name: "PostgreSQL: a fast extension ignores the metadata record",
    edits: [
      edit(
        POSTGRES_STATEMENTS,
        "${isHeld} AND ${metadataMatches}",
        "${isHeld} AND (true OR ${metadataMatches})",
      ),
    ],
    caughtBy: byTest(CONDITIONS, "the fast path votes only under the metadata record that it expects"),
  },
  {
    name: "PostgreSQL: a fast extension shortens the lock",
    edits: [edit(POSTGRES_STATEMENTS, "greatest(l.expires_at,", "greatest(")],
    caughtBy: byTest(CONFORMANCE, "an extend stores the token"),
  },
  {
    name: "PostgreSQL: a fast extension lowers the counter",
    edits: [edit(POSTGRES_STATEMENTS, "counter = greatest(l.counter, token)", "counter = token")],
    caughtBy: byTest(CONFORMANCE, "a raise stores the token, never lowers the counter, and keeps the"),
  },
  {
    name: "PostgreSQL: a fast extension doesn't raise the counter",
    edits: [edit(POSTGRES_STATEMENTS, "counter = greatest(l.counter, token),", "")],
    caughtBy: byTest(CONFORMANCE, "an extend stores the token"),
  },
  {
    name: "PostgreSQL: a fast release ignores the owner",
    edits: [edit(POSTGRES_STATEMENTS, "AND l.owner = asker AND ${isHeld}", "AND ${isHeld}")],
    caughtBy: byTest(CONFORMANCE, "a release by the owner frees the lock at once, and any other is"),
  },
  {
    name: "PostgreSQL: a fast release accepts an expired lock",
    edits: [edit(POSTGRES_STATEMENTS, "l.owner = asker AND ${isHeld}", "l.owner = asker")],
    caughtBy: byTest(CONFORMANCE, "an expired lock counts as none for each operation"),
  },
  {
    name: "PostgreSQL: a counter expires while it is ahead of the clock",
    edits: [edit(POSTGRES_STATEMENTS, "`greatest(${until},", "`coalesce(${until},")],
    caughtBy: byTest(CONFORMANCE, "a counter that is ahead of the clock is kept for longer than the"),
  },
  {
    name: "PostgreSQL: a long lock's release isn't flushed",
    edits: [edit(POSTGRES_STATEMENTS, "${mustFlush}::int = 0", "${mustFlush}::int >= 0")],
    caughtBy: byTest(
      "test/integration/backends/postgres/batch.slow.test.ts",
      "wait for the disk if one of them releases a long lock",
    ),
  },
  {
    name: "PostgreSQL: a purge deletes a row that is in use again",
    edits: [edit(POSTGRES_STATEMENTS, "AND ${isPurgeable} FOR UPDATE", "FOR UPDATE")],
    caughtBy: byTest(POSTGRES_RACES_TEST, "a purge keeps a row that is in use again"),
  },
  {
    name: "PostgreSQL: a purge deletes a counter within its retention",
    edits: [editString(POSTGRES_STATEMENTS, "retain_until <= clock_timestamp() AND", "")],
    caughtBy: byTest(CONDITIONS, "a purge keeps locks"),
  },
  {
    name: "PostgreSQL: a purge deletes a live lock",
    edits: [editString(POSTGRES_STATEMENTS, 'AND expires_at <= clock_timestamp()";', '";')],
    caughtBy: byTest(CONDITIONS, "a purge keeps locks, and counters within their retention"),
  },
  {
    name: "PostgreSQL: a swap goes to any server",
    edits: [edit(POSTGRES_STORE, 'if (origin !== connection.origin) return "conflict";', "")],
    caughtBy: byTest(CONDITIONS, "a swap conflicts if another server has answered the read"),
  },
  {
    name: "PostgreSQL: a batch goes to any server",
    edits: [edit(POSTGRES_STORE, "seen.origin !== connection.origin", "false")],
    caughtBy: byTest(CONDITIONS, "a swap conflicts if another server has answered the read"),
  },
  {
    name: "PostgreSQL: a standby answers reads",
    edits: [edit(POSTGRES_STORE, "if (connection.isStandby) {", "if (false) {")],
    caughtBy: byTest(
      "test/integration/backends/postgres/switchover.slow.test.ts",
      "a standby that lacks a lock doesn't report it as gone",
    ),
  },
  {
    name: "PostgreSQL: the fast path goes to any server",
    edits: [edit("src/backends/postgres/fast-path", "!isSameOrigin(connection, metadata)", "false")],
    caughtBy: byTest(
      "test/integration/backends/postgres/pooler.slow.test.ts",
      "nothing is granted after the pooler has switched to a promoted standby",
    ),
  },

  {
    name: "MySQL: a read follows the server's limit on rows",
    edits: [editString("src/backends/mysql/connection", "sql_select_limit = ${NO_LIMIT},", "")],
    caughtBy: byTest("test/integration/backends/mysql/settings.slow.test.ts", "make no difference"),
  },
  {
    name: "MySQL: an update ignores the row's version",
    edits: [edit(MYSQL_STATEMENTS, "WHERE k = ? AND changes = ?", "WHERE k = ? AND ? IS NOT NULL")],
    caughtBy: byTest(CONDITIONS, "a swap conflicts if only the owner has changed"),
  },
  {
    name: "MySQL: an update or a batch ignores the metadata record",
    edits: [edit(MYSQL_STATEMENTS, "AND changes = ? LIMIT 1", "AND ? IS NOT NULL LIMIT 1")],
    caughtBy: byTest(CONDITIONS, "a swap conflicts if a quarantine has begun"),
  },
  {
    name: "MySQL: an insert ignores the metadata record",
    edits: [edit(MYSQL_STATEMENTS, "AND changes = ? AND`", "AND ? IS NOT NULL AND`")],
    caughtBy: byTest(CONDITIONS, "a swap conflicts if a quarantine has begun"),
  },
  {
    name: "MySQL: an insert replaces a row",
    edits: [edit(MYSQL_STATEMENTS, "sql: `INSERT IGNORE INTO", "sql: `REPLACE INTO")],
    caughtBy: byTest(CONDITIONS, "a swap conflicts if a rival has locked the key"),
  },
  {
    name: "MySQL: a batch ignores the rows' versions",
    edits: [edit(MYSQL_STATEMENTS, "AND changes = c7", "")],
    caughtBy: byTest(CONDITIONS, "a swap conflicts if only the owner has changed"),
  },
  {
    name: "MySQL: a batch of inserts replaces rows",
    edits: [edit(MYSQL_STATEMENTS, "? `INSERT IGNORE INTO", "? `REPLACE INTO")],
    caughtBy: byTest(CONDITIONS, "a swap conflicts if a rival has locked the key"),
  },
  {
    name: "MySQL: a demoted primary accepts an insert",
    edits: [edit(MYSQL_STATEMENTS, "${from} ${WRITABLE}", "${from} TRUE")],
    caughtBy: byTest(MYSQL_RACES_TEST, "a demotion stops an insert"),
  },
  {
    name: "MySQL: a demoted primary accepts an update",
    edits: [edit(MYSQL_STATEMENTS, "changes = ? AND ${WRITABLE}", "changes = ?")],
    caughtBy: byTest(MYSQL_RACES_TEST, "a demotion stops an update"),
  },
  {
    name: "MySQL: a demoted primary accepts a batch",
    edits: [edit(MYSQL_STATEMENTS, "`WHERE ${WRITABLE}", "`WHERE TRUE")],
    caughtBy: byTest(MYSQL_RACES_TEST, "a demotion stops a batch of inserts"),
  },
  {
    name: "MySQL: a demoted primary purges",
    edits: [edit(MYSQL_STATEMENTS, "${IS_PURGEABLE} AND ${WRITABLE}", "${IS_PURGEABLE}")],
    caughtBy: byTest(MYSQL_RACES_TEST, "a demotion stops a purge"),
  },
  {
    name: "MySQL: a demoted primary answers reads",
    edits: [edit(MYSQL_STATEMENTS, "IF(${WRITABLE},", "IF(TRUE,")],
    caughtBy: byTest(MYSQL_FAILOVER_TEST, "grants and extends nothing, although the user may write there"),
  },
  {
    name: "MySQL: an unflushed redo log counts as durable",
    edits: [edit(MYSQL_STATEMENTS, "@@global.innodb_flush_log_at_trx_commit IN (1, 3)", "TRUE")],
    caughtBy: byTest(
      MYSQL_UNFLUSHED_TEST,
      "starts a quarantine if innodb_flush_log_at_trx_commit was turned off",
    ),
  },
  {
    name: "MySQL: an unflushed binary log counts as durable",
    edits: [edit(MYSQL_STATEMENTS, "@@global.sync_binlog = 1", "TRUE")],
    caughtBy: byTest(
      MYSQL_UNFLUSHED_TEST,
      "starts a quarantine if sync_binlog was turned off, although the server",
    ),
  },
  {
    name: "MySQL: a purge deletes a row that is in use again",
    edits: [edit(MYSQL_STATEMENTS, "AND ${IS_PURGEABLE}", "")],
    caughtBy: byTest(MYSQL_RACES_TEST, "a purge keeps a row that is in use again"),
  },
  {
    name: "MySQL: a purge deletes a counter within its retention",
    edits: [edit(MYSQL_STATEMENTS, "retain_until <= ${NOW} AND", "")],
    caughtBy: byTest(CONDITIONS, "a purge keeps locks, and counters within their retention"),
  },
  {
    name: "MySQL: a purge deletes a live lock",
    edits: [edit(MYSQL_STATEMENTS, "AND expires_at <= ${NOW}", "")],
    caughtBy: byTest(CONDITIONS, "a purge keeps locks, and counters within their retention"),
  },
  {
    name: "MySQL: versions repeat",
    edits: [edit(MYSQL_STATEMENTS, "randomInt(MAX_CHANGES)", "1")],
    caughtBy: byTest(CONDITIONS, "a swap conflicts if only the owner has changed"),
  },
  {
    name: "MySQL: a swap goes to any server",
    edits: [edit(MYSQL_STORE, "connection.origin !== origin", "false")],
    caughtBy: byTest(CONDITIONS, "a swap conflicts if another server has answered the read"),
  },
  {
    name: "MySQL: replicated locks are extended after a failover",
    edits: [edit(MYSQL_STORE, "isLostByFailover(state) &&", "false &&")],
    caughtBy: byTest(
      MYSQL_FAILOVER_TEST,
      "the next connection of the user test leads to the new primary, where",
    ),
  },
  {
    name: "MySQL: a write doesn't wait until its quarantine is on disk",
    edits: [edit(MYSQL_STORE, "if (leftMs > 0) await realTime.sleep(leftMs);", "")],
    caughtBy: byTest(
      MYSQL_UNFLUSHED_TEST,
      "right after flushing was turned off and a lock was extended starts a",
    ),
  },
  {
    name: "MySQL: several writable servers go unnoticed",
    edits: [edit(MYSQL_STORE, "rule.checkRead(state);", "")],
    caughtBy: byTest(
      "test/integration/backends/mysql/one-server.slow.test.ts",
      "reveals a Galera cluster when it comes back within one quarantine",
    ),
  },

  {
    name: "SQLite: an update ignores the owner",
    edits: [edit(SQLITE_STORE, 'COMPARED = ["owner",', "COMPARED = [")],
    caughtBy: byTest(CONDITIONS, "a swap conflicts if only the owner has changed"),
  },
  {
    name: "SQLite: an update ignores the fence",
    edits: [edit(SQLITE_STORE, '"fence", "counter", "expires_wall_ms"', '"counter", "expires_wall_ms"')],
    caughtBy: byTest(CONDITIONS, "a swap conflicts if only the fence has changed"),
  },
  {
    name: "SQLite: an update ignores the counter",
    edits: [edit(SQLITE_STORE, '"counter", "expires_wall_ms"', '"expires_wall_ms"')],
    caughtBy: byTest(CONDITIONS, "a swap conflicts if only the counter has changed"),
  },
  {
    name: "SQLite: an update ignores the expiry",
    edits: [edit(SQLITE_STORE, '"counter", "expires_wall_ms"', '"counter"')],
    caughtBy: byTest(CONDITIONS, "a late extension doesn't undo a longer one"),
  },
  {
    name: "SQLite: an update ignores the retention",
    edits: [edit(SQLITE_STORE, '"expires_wall_ms", "retain_until_wall_ms"', '"expires_wall_ms"')],
    caughtBy: byTest(CONDITIONS, "a swap conflicts if only the retention has changed"),
  },
  {
    name: "SQLite: an update ignores the metadata record",
    edits: [edit(SQLITE_STORE, "AND ${ifMetadata} AND", "AND (1 OR ${ifMetadata}) AND")],
    caughtBy: byTest(CONDITIONS, "a swap conflicts if a quarantine has begun"),
  },
  {
    name: "SQLite: an insert ignores the metadata record",
    edits: [edit(SQLITE_STORE, "WHERE ${ifMetadata}))", "WHERE 1 OR ${ifMetadata}))")],
    caughtBy: byTest(CONDITIONS, "a swap conflicts if a quarantine has begun"),
  },
  {
    name: "SQLite: an insert replaces a row",
    edits: [edit(SQLITE_STORE, "INSERT OR IGNORE", "INSERT OR REPLACE")],
    caughtBy: byTest(CONDITIONS, "a swap conflicts if a rival has locked the key"),
  },
  {
    name: "SQLite: the metadata record is replaced unseen",
    edits: [edit(SQLITE_STORE, 'find(on, key)[0]?.["owner"] !== seen?.["owner"]', "false")],
    caughtBy: byTest(CONDITIONS, "the metadata record is only replaced as it was read"),
  },
  {
    name: "SQLite: a purge deletes a row that is in use again",
    edits: [edit(SQLITE_STORE, "|| !isExpired(lockRecordOf(row, now), now)", "")],
    caughtBy: byTest(CONDITIONS, "a purge keeps locks, and counters within their retention"),
  },
  {
    name: "SQLite: a counter that is ahead of the clock isn't synced",
    edits: [edit(SQLITE_STORE, "|| isAhead", "")],
    caughtBy: byTest(SQLITE_DISK_SYNC_TEST, "the metadata record and counters that are ahead of the"),
  },
  {
    name: "SQLite: a short hold isn't synced",
    edits: [edit(SQLITE_STORE, "requester?.outlivesHolder === true ||", "")],
    caughtBy: byTest(SQLITE_REBOOT_TEST, "is on disk before its job starts"),
  },
  {
    name: "SQLite: a long lock isn't synced",
    edits: [edit(SQLITE_STORE, '|| isLongLock(lock?.owner ?? "")', "")],
    caughtBy: byTest(SQLITE_REBOOT_TEST, "a lock that was extended to its full TTL"),
  },
  {
    name: "SQLite: the end of a lock that outlives its holder isn't synced",
    edits: [edit(SQLITE_STORE, "|| !isVote", "")],
    caughtBy: byTest(SQLITE_REBOOT_TEST, "stays shortened"),
  },
  {
    name: "SQLite: a reboot frees a hold",
    edits: [
      edit(
        SQLITE_STORE,
        'return { ...lock, expiresAt: Number(row["expires_wall_ms"]) };',
        "return undefined;",
      ),
    ],
    caughtBy: byTest(SQLITE_REBOOT_TEST, "is on disk before its job starts"),
  },
  {
    name: "SQLite: the metadata record isn't synced",
    edits: [edit(SQLITE_STORE, "return onDisk(writing);", "return writing;")],
    caughtBy: byTest(SQLITE_DISK_SYNC_TEST, "the metadata record and counters that are ahead of the"),
  },

  {
    name: "MongoDB: a swap ignores the document's version",
    edits: [edit(MONGODB_STORE, "write.name, v: seen", "write.name")],
    caughtBy: byTest(CONDITIONS, "a swap conflicts if a rival has locked the key"),
  },
  {
    name: "MongoDB: a single write ignores the metadata record",
    edits: [
      edit(
        MONGODB_STORE,
        "writes.length === 1 && !underMetadata",
        "writes.length === 1 && (first.version !== undefined || !underMetadata)",
      ),
    ],
    caughtBy: byTest(CONDITIONS, "a swap conflicts if a quarantine has begun within the same incarnation"),
  },
  {
    name: "MongoDB: a batch of old keys ignores the metadata record",
    edits: [
      edit(
        MONGODB_STORE,
        "const metadata = underMetadata",
        "const metadata = underMetadata && (writes.length === 1 || creations.length > 0)",
      ),
    ],
    caughtBy: byTest(CONDITIONS, "a swap conflicts if a quarantine has begun within the same incarnation"),
  },
  {
    name: "MongoDB: the metadata record is replaced unseen",
    edits: [edit(MONGODB_STORE, "#replace({ _id: METADATA, v: seen },", "#replace({ _id: METADATA },")],
    caughtBy: byTest(CONDITIONS, "the metadata record is only replaced as it was read"),
  },
  {
    name: "MongoDB: a duplicate insert counts as written",
    edits: [
      edit(
        MONGODB_STORE,
        'if (isDuplicate(error)) return "conflict";',
        'if (isDuplicate(error)) return "written";',
      ),
    ],
    caughtBy: byTest(CONDITIONS, "a swap conflicts if a rival has locked the key"),
  },
  {
    name: "MongoDB: a replica set needs no majority",
    edits: [edit(MONGODB_STORE, '{ w: "majority", j: true }', "{ w: 1, j: true }")],
    caughtBy: byTest(MONGODB_REPLICATION_TEST, "grants no lock"),
  },
  {
    name: "MongoDB: a standalone server needs no journal",
    edits: [edit(MONGODB_STORE, "{ w: 1, j: true }", "{ w: 1, j: false }")],
    caughtBy: byTest(
      MONGODB_FAULTS_TEST,
      "sends the adapter's read and write concerns whatever its settings are",
    ),
  },
  {
    name: "MongoDB: every write on a standalone server may be lost",
    edits: [edit(MONGODB_STORE, "mayBeLost && this.#writeConcern", "this.#writeConcern")],
    caughtBy: byTest(
      MONGODB_FAULTS_TEST,
      "sends the adapter's read and write concerns whatever its settings are",
    ),
  },
  {
    name: "MongoDB: an unreplicated metadata record counts",
    edits: [
      edit(
        MONGODB_STORE,
        "if (newest.state.metadata?.version === this.#replicatedMetadata) return newest;",
        "return newest;",
      ),
    ],
    caughtBy: byTest(
      MONGODB_REPLICATION_TEST,
      "shows neither a lock record nor a metadata record that only it has",
    ),
  },
  {
    name: "MongoDB: an inspection accepts unreplicated writes",
    edits: [edit(MONGODB_STORE, '(keys, "majority")', '(keys, "local")')],
    caughtBy: byTest(
      MONGODB_REPLICATION_TEST,
      "shows neither a lock record nor a metadata record that only it has",
    ),
  },
  {
    name: "MongoDB: URLs with different databases share their locks",
    edits: [edit("src/backends/mongodb/url-database", "theirs === ours", "true")],
    caughtBy: byTest("test/integration/backends/mongodb/url-database.slow.test.ts", "which came first"),
  },
  {
    name: "MongoDB: a batch continues after its check has failed",
    edits: [edit(MONGODB_UPDATE_ALL, "ordered: true", "ordered: false")],
    caughtBy: byTest(CONDITIONS, "a swap conflicts if a quarantine has begun"),
  },
  {
    name: "MongoDB: the first check accepts any metadata record",
    edits: [
      edit(
        MONGODB_UPDATE_ALL,
        "preparations.push(checkMetadata({ v: metadata.version }))",
        "preparations.push(checkMetadata({}))",
      ),
    ],
    caughtBy: byTest(CONDITIONS, "a swap conflicts if a quarantine has begun"),
  },
  {
    name: "MongoDB: the last check accepts any metadata record",
    edits: [
      edit(
        MONGODB_UPDATE_ALL,
        "operations.push(checkMetadata({ v: metadata.version }))",
        "operations.push(checkMetadata({}))",
      ),
    ],
    caughtBy: byTest(
      "test/integration/backends/mongodb/data-loss.slow.test.ts",
      "a write that overlaps a quarantine fails",
    ),
  },
  {
    name: "MongoDB: a creation overwrites a document",
    edits: [edit(MONGODB_UPDATE_ALL, "$setOnInsert", "$set")],
    caughtBy: byTest(CONDITIONS, "a swap conflicts if a rival has locked the key"),
  },

  {
    name: "etcd: a counter's lease ignores that the counter is ahead of the clock",
    edits: [
      edit(
        ETCD_STORE,
        "Math.max(aheadMs, (next.lock?.expiresAt ?? 0) - NOW.atLeastMs)",
        "(next.lock?.expiresAt ?? 0) - NOW.atLeastMs",
      ),
    ],
    caughtBy: BY_MODEL,
  },
  {
    name: "etcd: a release ignores the lock",
    edits: [
      edit(ETCD_STORE, "...sameText(keys.lock, seen),", "...(isRelease ? [] : sameText(keys.lock, seen)),"),
    ],
    caughtBy: byTest(
      ETCD_CONFORMANCE,
      "no version from before a data loss matches, although the same writes",
    ),
  },
  {
    name: "etcd: only a release compares the lock",
    edits: [
      edit(ETCD_STORE, "...sameText(keys.lock, seen),", "...(isRelease ? sameText(keys.lock, seen) : []),"),
    ],
    caughtBy: byTest(ETCD_CONFORMANCE, "a swap conflicts if the server has deleted the lock"),
  },
  {
    name: "etcd: a new key ignores the metadata record",
    edits: [
      edit(
        ETCD_STORE,
        "underMetadata ? this.#metadataKeys",
        "underMetadata && before !== undefined ? this.#metadataKeys",
      ),
    ],
    caughtBy: byTest(ETCD_CONFORMANCE, "a swap conflicts if a quarantine has begun"),
  },
  {
    name: "etcd: a swap ignores the counter",
    edits: [edit(ETCD_STORE, "unchanged(keys.counter, seen.second),", "")],
    caughtBy: byTest(ETCD_CONFORMANCE, "a swap conflicts if only the owner has changed"),
  },
  {
    name: "etcd: a swap ignores the metadata record",
    edits: [edit(ETCD_STORE, "underMetadata ? this.#metadataKeys", "false ? this.#metadataKeys")],
    caughtBy: byTest(ETCD_CONFORMANCE, "a swap conflicts if a quarantine has begun"),
  },
  {
    name: "etcd: an extension keeps its lease",
    edits: [edit(ETCD_STORE, "if (askedMs === undefined) return undefined;", "return undefined;")],
    caughtBy: byTest(
      ETCD_EXTENSION_TEST,
      "moves the lock to a new etcd lease that is as long as the old one",
    ),
  },
  {
    name: "etcd: only revisions are compared, which repeat after a data loss",
    edits: [edit("src/backends/etcd/operations", "if (text === undefined) return [same];", "return [same];")],
    caughtBy: byTest(
      ETCD_CONFORMANCE,
      "no version from before a data loss matches, although the same writes",
    ),
  },
  {
    name: "etcd: a second metadata record replaces the first",
    edits: [edit(ETCD_METADATA_KEYS, "return [unchanged(metadataKey, ABSENT)];", "return [];")],
    caughtBy: byTest(ETCD_CONFORMANCE, "the metadata record is only replaced as it was read"),
  },
  {
    name: "etcd: the metadata key isn't compared",
    edits: [edit(ETCD_METADATA_KEYS, "...sameText(metadataKey, seen),", "")],
    caughtBy: byTest(ETCD_CONFORMANCE, "a swap conflicts if the server has lost its data"),
  },
  {
    name: "etcd: the metadata record is written to any cluster",
    edits: [edit(ETCD_METADATA_KEYS, "header.cluster_id === origin &&", "")],
    caughtBy: byTest(CONFORMANCE, "writes the metadata record only to the server that was read"),
  },
  {
    name: "etcd: a batch reports the outcome of its outer transaction",
    edits: [edit("src/backends/etcd/transactions", "reply.responses[i]?.response_txn", "reply")],
    caughtBy: byTest(ETCD_CONFORMANCE, "a swap conflicts if a rival has locked the key"),
  },
  {
    name: "etcd: a shared lease is used however little is left",
    edits: [edit(ETCD_LOCK_LEASES, "(await this.#leases.secondsLeft(lease, requester)) >= seconds", "true")],
    caughtBy: byTest(
      "test/unit/backends/etcd/lock-leases.test.ts",
      "doesn't reuse a lease that has run down",
    ),
  },
  {
    name: "etcd: a lease is revoked under its other locks",
    edits: [edit(ETCD_LOCK_LEASES, "|| --grant.users > 0", "")],
    caughtBy: byTest(
      ETCD_EXTENSION_TEST,
      "of many long locks shares etcd leases, which neither grow nor end",
    ),
  },

  {
    name: "Consul: a metadata record that is hidden from the token looks missing",
    edits: [edit(CONSUL_STORE, "if (!found.has(this.#metadataKey))", "if (false)")],
    caughtBy: byTest(
      "test/integration/backends/consul/faults.slow.test.ts",
      "a token that may not read a held lock",
    ),
  },
  {
    name: "Consul: a write ignores the record's index",
    edits: [edit(CONSUL_STORE, 'Verb: "cas", Key: this.#keyOf', 'Verb: "set", Key: this.#keyOf')],
    caughtBy: byTest(CONDITIONS, "a swap conflicts if a rival has locked the key"),
  },
  {
    name: "Consul: a swap ignores the metadata record",
    edits: [edit(CONSUL_STORE, "seen.metadata?.version", "undefined")],
    caughtBy: byTest(CONDITIONS, "a swap conflicts if a quarantine has begun"),
  },
  {
    name: "Consul: a second metadata record replaces the first",
    edits: [edit(CONSUL_STORE, 'Verb: "cas", Key: this.#metadataKey', 'Verb: "set", Key: this.#metadataKey')],
    caughtBy: byTest(CONDITIONS, "the metadata record is only replaced as it was read"),
  },
  {
    name: "Consul: the metadata record is replaced unseen",
    edits: [
      edit(
        CONSUL_STORE,
        'Verb: "get", Key: this.#sealKey(seen)',
        'Verb: "get-tree", Key: this.#sealKey(seen)',
      ),
    ],
    caughtBy: byTest(CONDITIONS, "the metadata record is only replaced as it was read"),
  },
  {
    name: "Consul: the seal of an old metadata record stays",
    edits: [edit(CONSUL_STORE, '{ Verb: "delete-tree", Key: `${this.#metadataKey}/` },', "")],
    caughtBy: byTest(CONDITIONS, "a swap conflicts if a quarantine has begun"),
  },
  {
    name: "Consul: a purge deletes a record that is in use again",
    edits: [edit(CONSUL_STORE, '"delete-cas"', '"delete"')],
    caughtBy: byTest(CONDITIONS, "a purge keeps a record that is locked right after it was found expired"),
  },
  {
    name: "Consul: a purge deletes records that haven't expired",
    edits: [edit(CONSUL_STORE, "mayPurge(entry, now)", "true")],
    caughtBy: byTest(CONDITIONS, "a purge keeps locks, and counters within their retention"),
  },

  {
    name: "ZooKeeper: a write ignores the znode's version",
    edits: [edit(ZOOKEEPER_STORE, ", version: before?.version", "")],
    caughtBy: byTest(ZOOKEEPER_DATA_LOSS_TEST, "foreign values are refused and not changed"),
  },
  {
    name: "ZooKeeper: a write ignores the record's seal",
    edits: [edit(ZOOKEEPER_STORE, "before === undefined ? [] :", "true ? [] :")],
    caughtBy: byTest(
      ZOOKEEPER_DATA_LOSS_TEST,
      "a release leaves the next holder's lock alone after the znode was",
    ),
  },
  {
    name: "ZooKeeper: a swap ignores the metadata record",
    edits: [edit(ZOOKEEPER_STORE, "this.#sealPath(seal)", "this.#metadataPath")],
    caughtBy: byTest(CONDITIONS, "a swap conflicts if a quarantine has begun"),
  },
  {
    name: "ZooKeeper: a failed batch counts as written",
    edits: [edit(ZOOKEEPER_STORE, 'writes.map(() => "skipped")', "writes.map(writtenAfter)")],
    caughtBy: byTest(CONDITIONS, "a swap stores every field, and changes no other key"),
  },
  {
    name: "ZooKeeper: the metadata record is replaced unseen",
    edits: [edit(ZOOKEEPER_STORE, '{ do: "remove", path: this.#sealPath(seen) },', "")],
    caughtBy: byTest(CONDITIONS, "a swap conflicts if a quarantine has begun"),
  },
  {
    name: "ZooKeeper: a purge deletes a record that is in use again",
    edits: [
      edit(
        ZOOKEEPER_STORE,
        'await on.multi([ { do: "remove", path: seal }, { do: "remove", path, version }, ])',
        'await on.multi([...(await on.children(path)).map((name) => ({ do: "remove", path: `${path}/${name}` })), { do: "remove", path }])',
      ),
    ],
    caughtBy: byTest(CONDITIONS, "a purge keeps a record that is locked right after it was found expired"),
  },
  {
    name: "ZooKeeper: a purge deletes records that haven't expired",
    edits: [edit(ZOOKEEPER_STORE, "mayPurge(znode, now)", "true")],
    caughtBy: byTest(CONDITIONS, "a purge keeps locks, and counters within their retention"),
  },

  {
    name: "memcached: a flush is no loss",
    edits: [edit("src/backends/memcached/losses", '["cmd_flush", ...EVICTIONS]', "EVICTIONS")],
    caughtBy: byTest("test/integration/backends/memcached-flush.test.ts", "counts as a loss"),
  },
  {
    name: "memcached: a TTL of more than 30 days is sent as it is",
    edits: [edit("src/backends/memcached/protocol", "seconds <= MAX_RELATIVE_SECONDS", "true")],
    caughtBy: BY_MODEL,
  },
  {
    name: "memcached: isLocked goes by the state from before its key was read",
    edits: [edit(MEMCACHED_STORE, "keys.length > 0 && readOnly === true", "false")],
    caughtBy: byTest(MEMCACHED_FAULTS_TEST, "a read notices a flush_all just before its key"),
  },
  {
    name: "memcached: a swap ignores the metadata record",
    edits: [edit(MEMCACHED_STORE, "metadata?.header.cas.equals(before) === true &&", "")],
    caughtBy: byTest(MEMCACHED_CONFORMANCE, "a swap conflicts if a quarantine has begun"),
  },
  {
    name: "memcached: the uptime is rounded up",
    edits: [
      edit(MEMCACHED_STORE, "now.atLeastMs - MAX_UPTIME_EXCESS_MS", "now.atMostMs - MAX_UPTIME_EXCESS_MS"),
    ],
    caughtBy: byTest(MEMCACHED_CONFORMANCE, "reports the lowest uptime"),
  },
  {
    name: "memcached: a swap ignores evictions",
    edits: [edit(MEMCACHED_STORE, "&& losses === seen.losses", "")],
    caughtBy: byTest(MEMCACHED_CONFORMANCE, "a swap conflicts if a rival's lock has been evicted"),
  },
  {
    name: "memcached: a swap under an old metadata record isn't undone",
    edits: [edit(MEMCACHED_STORE, "if (written?.header.status !== STATUS.ok) return;", "return;")],
    caughtBy: byTest(MEMCACHED_CONFORMANCE, "a swap conflicts if a quarantine has begun"),
  },
  {
    name: "memcached: an undone swap forgets the previous record",
    edits: [edit(MEMCACHED_STORE, "if (seen.key === undefined) await on.send", "if (true) await on.send")],
    caughtBy: byTest(MEMCACHED_CONFORMANCE, "a swap conflicts if a quarantine has begun"),
  },
  {
    name: "memcached: a swap uses another connection than its read",
    edits: [
      edit(
        MEMCACHED_STORE,
        "const connection = connectionOf(condition.seen); const isOnIt = (write: Write<Cas>): boolean => connectionOf(write.seen) === connection;",
        "const connection = await this.#run(async (on) => on); const isOnIt = () => true;",
      ),
    ],
    caughtBy: byTest(
      MEMCACHED_CONFORMANCE,
      "no version from before a data loss matches, although the same writes",
    ),
  },
  {
    name: "memcached: the metadata record is written on another connection than its read",
    edits: [edit(MEMCACHED_STORE, "metadataReadOn.get(seen)", "await this.#run(async (on) => on)")],
    caughtBy: byTest(
      MEMCACHED_CONFORMANCE,
      "no version from before a data loss matches, although the same writes",
    ),
  },
  {
    name: "memcached: the metadata record is written to any process",
    edits: [edit(MEMCACHED_STORE, "(await this.#askProcess(on)).origin !== origin", "false")],
    caughtBy: byTest(CONFORMANCE, "writes the metadata record only to the server that was read"),
  },
  {
    name: "memcached: memjs reopens its socket",
    edits: [edit(MEMCACHED_CONNECTION, "if (this.#socket.destroyed)", "if (false)")],
    caughtBy: byTest(MEMCACHED_FAULTS_TEST, "memjs opens no socket of its own"),
  },
  {
    name: "memcached: the sequence number overflows",
    edits: [edit(MEMCACHED_CONNECTION, "if (this.sent === 0)", "if (false)")],
    caughtBy: byTest(MEMCACHED_FAULTS_TEST, "sequence numbers wrap around"),
  },
  {
    name: "memcached: memjs resends a request",
    // Raising `retries` alone would resend nothing, since the encoder has replaced that client's `perform`.
    edits: [
      edit(
        "src/backends/memcached/internals",
        "perform.call(client,",
        "perform.call(new Client([server], { retries: 2 }),",
      ),
    ],
    caughtBy: byTest("test/integration/backends/resends.nightly.test.ts", "isn't resent"),
  },
  {
    name: "memcached: a write ignores the CAS id",
    edits: [edit(MEMCACHED_ITEMS, "key, value, cas, expiration }", "key, value, expiration }")],
    caughtBy: byTest(MEMCACHED_CONFORMANCE, "a swap conflicts if only the owner has changed"),
  },
  {
    name: "memcached: a new item replaces an existing one",
    edits: [edit(MEMCACHED_ITEMS, 'cas === undefined ? "add"', 'cas === undefined ? "set"')],
    caughtBy: byTest(MEMCACHED_CONFORMANCE, "a swap conflicts if a rival has locked the key"),
  },
];
