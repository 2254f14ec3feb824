/**
 * Lets gRPC use TLS with a member that is named by its IP address.
 *
 * gRPC sends its host as the TLS server name even if that is an IP address. RFC 6066 forbids this, and Node
 * refuses it from version 25. No option of gRPC leaves the name out. Another name would change what the
 * certificate is checked against, and etcd rejects an address with a trailing dot.
 */
import { isIP } from "node:net";
import type { ConnectionOptions } from "node:tls";
import { fieldOf } from "../shared/field-of.js";

/** Private to @grpc/grpc-js, which has had it since 1.13. */
interface Credentials {
  _createSecureConnector?: (...args: unknown[]) => { connectionOptions?: ConnectionOptions };
}

/**
 * Call this before the channel connects. It changes nothing if gRPC lacks the private members, so the
 * certificate is checked either way.
 */
export function omitAddressAsServerName(channel: object): void {
  const credentials = Object(fieldOf(channel, "internalChannel", "credentials")) as Credentials;
  const { _createSecureConnector: create } = credentials;
  if (create === undefined) return;

  credentials["_createSecureConnector"] = (...args) => {
    const connector = create.apply(credentials, args);
    const { servername = "", ...others } = connector.connectionOptions ?? {};
    // Without a server name, Node checks the certificate against `host`. The socket is already connected.
    if (isIP(servername) !== 0) connector.connectionOptions = { ...others, host: servername };
    return connector;
  };
}
