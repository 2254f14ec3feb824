/** The next step after a fault, by its code, and by the words of OpenSSL and Node, which every client passes on. */

/** Where the documentation is published, for messages. The package does not bring it. */
export const DOCS = "https://quorum-lock.github.io/quorum-lock";

const UNREACHED = "check that the server runs, its address, its load, and the firewall";
/** The page of a kind of server follows. */
export const RIGHTS: string = `give the user the rights that a lock needs: ${DOCS}/adapters/`;

/** For one server or several. Other faults say in their message what to do. */
const REMEDIES: Readonly<Record<string, string | undefined>> = {
  BACKEND_NOT_CONNECTED: UNREACHED,
  BACKEND_DISCONNECTED: UNREACHED,
  BACKEND_TIMEOUT: UNREACHED,
  BACKEND_UNRESPONSIVE: UNREACHED,
  BACKEND_AUTH: "check the user name and the password",
  BACKEND_NO_PERMISSION: RIGHTS,
  BACKEND_READONLY: "use the address of the primary",
  BACKEND_BUSY: "end what keeps the server busy, or raise its limits",
  BACKEND_OUT_OF_MEMORY: "free memory or disk space on the server",
  BACKEND_WRONG_TYPE: "give the locks a prefix or a table of their own",
  BACKEND_SAME_SERVER: "give each backend a server of its own",
};

/** For etcd, which refuses writes until the alarm is off. */
export const ALARM_OFF = "compact, defragment, then `etcdctl alarm disarm`; set --auto-compaction-retention";

/** For faults whose code does not tell the remedy. */
const BY_WORDS: readonly (readonly [words: RegExp, advice: string])[] = [
  [
    /self[- ]signed certificate|unable to (verify|get)[\w ]* certificate/i,
    "if the hoster signs it itself, name the PEM file of its authority in tls.ca, such as ?tls.ca=ca.pem in the URL; Heroku publishes none: tls.rejectUnauthorized=false",
  ],
  [/altnames/i, "if that is the right server, put the name in its certificate into tls.servername"],
  [/certificate has expired/i, "renew the certificate of the server"],
  [
    /does not support (ssl|secure) connection|wrong version number|packet length too long|record overflow/i,
    "it speaks no TLS there: correct the port, or switch TLS off",
  ],
  [/before secure TLS connection/, "perhaps it speaks no TLS there: correct the port, or switch TLS off"],
  [
    /no encryption|ssl off|insecure (transport|connection)|connection is insecure|(requires?|use) (ssl|tls)\b|(ssl|tls)[a-z ]* required|HTTPS server/i,
    "it wants TLS: tls=true in its URL",
  ],
  [
    /ends new connections at once|Last error: (Failed to connect|Protocol error)/,
    "perhaps it wants TLS, or the port is that of another program",
  ],
  [/E(NET|HOST)UNREACH [0-9a-f]*:/, "without IPv6 here, use an IPv4 address, as of the hoster's pooler"],
  [/no such (database|chroot)/, "create it, or correct the address"],
  [/has no such table/, `create it: ${DOCS}/adapters/dynamodb`],
  [/is not in the replica set/, "correct replicaSet in its address"],
  [/database space exceeded/, ALARM_OFF],
  [/too few of its replicas/, "start its replicas, or lower min-replicas-to-write"],
  [/row-level security policy "/, "drop that policy, or let the user of the lock pass it"],
  [/belongs to a Redis Cluster/, "use plain servers"],
  [/runs no scripts/, "name the server itself, not a Sentinel or a proxy, and allow EVAL"],
  // SQLite.
  [/its file (is read-only|cannot be opened|may not be used)/, "let this user write to it and its folder"],
  [/its file is no database/, "name another file"],
  [/alert certificate required/i, "it wants a certificate of the client: tls.cert and tls.key"],
];

/** Before the statement that mends a fault, at the end of its message. */
export const CAN_RUN = ". An administrator can run: ";
/** These messages have a remedy of their own. */
const ADVISED = new RegExp(`set the option|${CAN_RUN}`);

export function adviceFor(message: string): string | undefined {
  return BY_WORDS.find(([words]) => words.test(message))?.[1];
}

/** One sentence for all faults; undefined if their messages say it. */
export function remedyFor(
  faults: readonly { readonly code: string; readonly message: string }[],
): string | undefined {
  const remedies = faults.flatMap(({ code, message }) =>
    adviceFor(message) === undefined && !ADVISED.test(message) ? (REMEDIES[code] ?? []) : [],
  );
  return remedies.length === 0 ? undefined : [...new Set(remedies)].join("; ");
}
