// A MongoDB replica set with default timing.
import { MongoClient } from "mongodb";
import type { RunningServer } from "./running-server.js";
import { startMongodb, type MongodbServerName } from "./start-mongodb.js";
import { waitUntil } from "./wait-until.js";

export interface ReplicaSet {
  readonly members: readonly RunningServer[];
  /** Names all members and the set. */
  readonly url: string;
  /** Waits until a member is the primary. */
  primary(): Promise<RunningServer>;
  stop(): Promise<void>;
}

const NAME = "main";
const ELECTION_TIMEOUT_MS = 90_000;

/**
 * `settings` has an entry for each member, such as `{ arbiterOnly: true }`. Resolves when all of them
 * replicate.
 */
export async function startReplicaSet(
  version: MongodbServerName,
  settings: readonly object[] = [{}, {}, {}],
  args: readonly string[] = [],
): Promise<ReplicaSet> {
  const members: RunningServer[] = [];
  const stop = async (): Promise<void> => void (await Promise.all(members.map((member) => member.stop())));
  try {
    while (members.length < settings.length) {
      members.push(await startMongodb(version, { args: ["--replSet", NAME, "--oplogSize", "100", ...args] }));
    }
    const hosts = members.map(({ port }) => `127.0.0.1:${port}`);
    const url = `mongodb://${hosts.join(",")}/?replicaSet=${NAME}`;
    const config = { _id: NAME, members: hosts.map((host, _id) => ({ _id, host, ...settings[_id] })) };
    await adminCommand(members[0] as RunningServer, { replSetInitiate: config });

    const primary = (): Promise<RunningServer> => primaryAmong(members);
    await untilAllVote(await primary());
    return { members, url, primary, stop };
  } catch (error) {
    await stop();
    throw error;
  }
}

/** Runs a command on one member, over a connection of its own. */
export async function adminCommand(
  { url }: Pick<RunningServer, "url">,
  command: object,
): Promise<Readonly<Record<string, unknown>>> {
  const client = new MongoClient(url, { directConnection: true, serverSelectionTimeoutMS: 5_000 });
  try {
    return await client.db("admin").command(command);
  } finally {
    await client.close();
  }
}

async function primaryAmong(members: readonly RunningServer[]): Promise<RunningServer> {
  const ifPrimary = async (member: RunningServer): Promise<RunningServer> => {
    const { isWritablePrimary } = await adminCommand(member, { hello: 1 });
    if (isWritablePrimary !== true) throw new Error("not the primary");
    return member;
  };
  let found: RunningServer | undefined;
  await waitUntil({ what: "a primary is elected", timeoutMs: ELECTION_TIMEOUT_MS }, async () => {
    found = await Promise.any(members.map(ifPrimary));
    return true;
  });
  return found as RunningServer;
}

/** A member that is still copying the data can neither confirm a write nor be elected. */
function untilAllVote(primary: RunningServer): Promise<void> {
  return waitUntil({ what: "all members are ready", timeoutMs: ELECTION_TIMEOUT_MS }, async () => {
    const { members } = await adminCommand(primary, { replSetGetStatus: 1 });
    return (members as { stateStr: string }[]).every(({ stateStr }) =>
      /^(PRIMARY|SECONDARY|ARBITER)$/.test(stateStr),
    );
  });
}
