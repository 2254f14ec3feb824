/** Amazon DynamoDB, through the AWS SDK. */
import type * as sdk from "@aws-sdk/client-dynamodb";
import { given, hostText, LOGIN_FIELDS, rejectPartialLogin, type Kind } from "../kind.js";
import { loadPackage } from "../packages.js";
import { backendName } from "../../errors/backend-name.js";

const PACKAGE = "@aws-sdk/client-dynamodb";
/** AWS regions use this port. Any other port means a self-hosted server, such as DynamoDB Local. */
const HTTPS_PORT = 443;

export const dynamodbKind: Kind = {
  kind: "dynamodb",
  schemes: { dynamodb: { tls: false } },
  forms: "dynamodb://REGION, or dynamodb://HOST:PORT for DynamoDB Local",
  fields: ["name", "table", ...LOGIN_FIELDS],
  namespaceDefaults: { table: "quorum-lock" },
  hosts: "one",
  port: HTTPS_PORT,
  pathIs: "nothing",
  packages: [PACKAGE],
  connectTimeouts: { connectiontimeout: "ms" },
  check: ({ fields }, invalidValue) => rejectPartialLogin(fields, invalidValue),
  async open({ hosts: [server = { host: "", port: HTTPS_PORT }], fields, connectTimeoutMs }) {
    const { dynamodb } = await import("../../backends/dynamodb.js");
    const { DynamoDB } = await loadPackage<typeof sdk>(PACKAGE, "DynamoDB");
    const isRegion = server.port === HTTPS_PORT;
    const { user = "local", password = "local" } = fields;
    const client = new DynamoDB({
      ...(connectTimeoutMs === undefined ? {} : { requestHandler: { connectionTimeout: connectTimeoutMs } }),
      // All clients must use the same region, so a local server's region must not depend on the environment.
      ...(isRegion ? { region: server.host } : { region: "local", endpoint: `http://${hostText(server)}` }),
      // Without explicit keys, the SDK uses its default credential chain.
      ...(isRegion && fields.user === undefined
        ? {}
        : { credentials: { accessKeyId: user, secretAccessKey: password } }),
    });
    const name = backendName("dynamodb", isRegion ? server.host : hostText(server));
    const backend = dynamodb(client, { name, ...given(fields, "name", "table") });
    return { backend, close: async () => client.destroy() };
  },
};
