/** The part of the AWS SDK v3 that the adapter uses: the client and its errors. */
import { BackendError, messageOf, type BackendErrorCode } from "../../errors/errors.js";
import { adviceOf, DOCS, MAY_STILL_EXECUTE } from "../../errors/remedies.js";
import { fieldOf } from "../shared/field-of.js";
import { unanswered } from "../shared/http.js";
import { addressOf, serverAt, type Address } from "../../store/address.js";

/** A `DynamoDB` client from @aws-sdk/client-dynamodb. The type is structural, so that no client is imported. */
export interface DynamoLike {
  readonly config: { region(): Promise<string> };
  readonly middlewareStack: object;
  batchGetItem(input: object, options: object): Promise<unknown>;
  putItem(input: object, options: object): Promise<unknown>;
  scan(input: object, options: object): Promise<unknown>;
  describeTimeToLive(input: object, options: object): Promise<unknown>;
}

type Next = (args: unknown) => Promise<{ readonly output: object; readonly response: unknown }>;

interface Stack {
  clone(): Stack;
  add(middleware: (next: Next) => Next, options: object): void;
}

/** Overrides the SDK's retry middleware. */
const RETRIES = { name: "retryMiddleware", step: "finalizeRequest", priority: "high", override: true };

/** Matched against the error's name. */
const REFUSALS: readonly (readonly [names: RegExp, code: BackendErrorCode, what: string, remedy?: string])[] =
  [
    [/^AccessDenied/, "BACKEND_NO_PERMISSION", "permission denied by its IAM policies"],
    [
      /^(UnrecognizedClient|InvalidSignature|IncompleteSignature|MissingAuthentication|ExpiredToken|RequestExpired)|(Credentials|Token)Provider/,
      "BACKEND_AUTH",
      "invalid or missing credentials",
    ],
    [
      /^(Throttling|ProvisionedThroughput|RequestLimit|TransactionConflict|ReplicatedWriteConflict)/,
      "BACKEND_BUSY",
      "it is throttling requests",
    ],
    [
      /^ResourceNotFound/,
      "BACKEND_UNSUPPORTED",
      "it has no such table",
      `create it: ${DOCS}/backends/dynamodb.md`,
    ],
    [/^Validation/, "BACKEND_UNSUPPORTED", "its table does not have the documented key schema"],
  ];

export function isClient(client: unknown): client is DynamoLike {
  return (
    typeof fieldOf(client, "batchGetItem") === "function" &&
    typeof fieldOf(client, "middlewareStack") === "object"
  );
}

/**
 * A view of the client that shares its credentials, but has its own request handler and middleware. That adds the
 * `Date` header, which is the server's clock, to each response. It also disables retries: a retried write would
 * mistake its own first attempt for a conflict, or write a lock after its owner has given up.
 */
export function ownView(client: DynamoLike, requestHandler: unknown): DynamoLike {
  const stack = (client.middlewareStack as Stack).clone();
  const adding =
    (next: Next): Next =>
    async (args) => {
      const result = await next(args);
      return { ...result, output: { ...result.output, date: fieldOf(result.response, "headers", "date") } };
    };

  stack.add(adding, { step: "deserialize", priority: "high", name: "quorumLock" });
  stack.add((next) => next, RETRIES);
  const config = { ...client.config, requestHandler };
  return Object.create(client, {
    middlewareStack: { value: stack },
    config: { value: config },
  }) as DynamoLike;
}

/** All of AWS's own endpoints for a region lead to the same tables, including those for FIPS, IPv6 and VPCs. */
const AWS_HOST = /\.(amazonaws\.com(\.cn)?|api\.aws)$/;

/** The SDK only reveals the region and the endpoint asynchronously, because they may come from a file. */
export async function resolveAddress({ config }: DynamoLike, table: string): Promise<Address> {
  const namespace = [await config.region(), table];
  const url = await customEndpointOf(config);
  if (url === undefined || AWS_HOST.test(url.hostname)) return addressOf({ server: "aws", namespace });

  const port = Number(url.port || (url.protocol === "https:" ? 443 : 80));
  const path = url.pathname.replace(/\/+$/, "");
  return addressOf({ server: serverAt({ host: url.hostname, port }), namespace: [path, ...namespace] });
}

/** The client's `endpoint`, or else the one in the environment or in the AWS configuration file. */
async function customEndpointOf(config: object): Promise<URL | undefined> {
  const { endpoint, serviceConfiguredEndpoint, ignoreConfiguredEndpointUrls } = config as {
    endpoint?(): Promise<{ protocol: string; hostname: string; port?: number; path: string }>;
    serviceConfiguredEndpoint?(): Promise<string | undefined>;
    readonly ignoreConfiguredEndpointUrls?: boolean;
  };
  if (endpoint !== undefined) {
    const { protocol, hostname, port, path } = await endpoint();
    return new URL(`${protocol}//${hostname}:${port ?? ""}${path}`);
  }

  const configured = ignoreConfiguredEndpointUrls === true ? undefined : await serviceConfiguredEndpoint?.();
  return configured ? new URL(configured) : undefined;
}

/** True if a write's condition failed. */
export function isConflict(error: unknown): boolean {
  return fieldOf(error, "name") === "ConditionalCheckFailedException";
}

export function faultOf(backend: string, error: unknown): BackendError {
  if (error instanceof BackendError) return error;

  const name = String(fieldOf(error, "name"));
  const [, code, what, remedy] = REFUSALS.find(([names]) => names.test(name)) ?? [];
  // Node's errors have a code; DynamoDB's don't.
  const isOfNode = typeof fieldOf(error, "code") === "string" || name === "TimeoutError";
  if (code === undefined && isOfNode) return unanswered(backend, error);
  const why = `${what ?? "request failed"} (${name}: ${messageOf(error)})`;
  return new BackendError(code ?? "BACKEND_REFUSED", { backend, detail: why, remedy }, error);
}

/** A global table evaluates conditions in each region separately, so two regions would both grant the lock. */
export function otherRegion(backend: string, theirs: string, ours: string): BackendError {
  const detail = `its table is already used for locks in the region ${theirs}, not ${ours}, and the replicas of a global table could each grant the same lock`;
  return new BackendError("BACKEND_METADATA_MISMATCH", { backend, detail, remedy: `use ${theirs}` });
}

/**
 * The write succeeded, but a later request failed. That request's error code might wrongly suggest that nothing was
 * written.
 */
export function unconfirmed(backend: string, error: unknown): BackendError {
  const fault = faultOf(backend, error);
  const detail = `the write could not be confirmed ${MAY_STILL_EXECUTE}: ${fault.detail}`;
  return new BackendError("BACKEND_DISCONNECTED", { backend, detail, ...adviceOf(fault) }, error);
}
