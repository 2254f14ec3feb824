/** Describes what each option of an adapter does to a client that sets it, for `options.ts`. */
import type { Backend } from "../../../../src/core/store/backend.js";
import { certificate } from "../../../support/servers/certificates.js";
import type { After, Running } from "./store.js";

/**
 * The parameters to add to the server's URL, in which DIR stands for its folder. Or a function that returns a
 * whole URL, or a backend.
 */
export type Variant =
  | string
  | ((server: Running, after: After) => string | Backend | Promise<string | Backend>);

export interface Trial {
  readonly effect:
    | "shares the locks"
    | "shares the locks under an alias"
    | "selects another namespace"
    | "is refused by the server"
    | "only affects access"
    | "may select another server behind a proxy";
  readonly variant: Variant;
}

export interface OptionTable {
  readonly adapter: (client: never, options: never) => Backend;
  /**
   * By the name of an option or a URL parameter. Settings of the client may be added under any other name.
   */
  readonly trials: Readonly<Record<string, readonly Trial[]>>;
}

const trial =
  (effect: Trial["effect"]) =>
  (variant: Variant): Trial => ({ effect, variant });
export const same = trial("shares the locks");
export const alias = trial("shares the locks under an alias");
export const other = trial("selects another namespace");
export const refused = trial("is refused by the server");
export const access = trial("only affects access");

const loggedIn = (login: string, parameters = ""): Trial =>
  access(({ url, dir }) => url.replace(/\/\/([^@]*@)?/, `//${login}@`) + parameters.replace("DIR", dir));

export const LOGIN_TRIALS: OptionTable["trials"] = {
  user: [loggedIn("worker:secret")],
  password: [loggedIn("worker:another")],
  passwordFile: [loggedIn("worker", "?passwordFile=DIR/password")],
};

const KEY_PAIR = `tls.cert=${certificate("server.pem")}&tls.key=${certificate("server.key")}`;

export const TLS_TRIALS: OptionTable["trials"] = {
  tls: [access("tls=true")],
  "tls.ca": [access(`tls.ca=${certificate("ca.pem")}`)],
  "tls.cert": [access(KEY_PAIR)],
  "tls.key": [access(KEY_PAIR)],
  "tls.servername": [trial("may select another server behind a proxy")("tls.servername=locks.example")],
  "tls.rejectUnauthorized": [access("tls.rejectUnauthorized=false")],
};

/** Every adapter has a name, and every server on this host has several. */
export const NAME_TRIALS: OptionTable["trials"] = {
  name: [same("name=another")],
  host: [same(({ url }) => url.replace("127.0.0.1", "LocalHost"))],
};
