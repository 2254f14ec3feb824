/** Says what to pass instead of an ORM's object. An adapter needs the driver's own client, whose settings it copies. */
import { formatValue, InvalidOptionError } from "../../core/errors/errors.js";
import { fieldOf } from "./field-of.js";

type Adapter = "postgres" | "mysql" | "sqlite" | "mongodb";

interface Orm {
  readonly name: string;
  /** Its main object has one of these methods, which no driver has. */
  readonly methods: readonly string[];
  /** Where it exposes the client of its driver. */
  readonly clients?: Readonly<Partial<Record<Adapter, string>>>;
}

const ORMS: readonly Orm[] = [
  { name: "Sequelize", methods: ["getQueryInterface"] },
  { name: "Knex", methods: ["queryBuilder"] },
  {
    name: "TypeORM",
    methods: ["createQueryBuilder"],
    clients: {
      postgres: "dataSource.driver.master after initialize()",
      mysql: "dataSource.driver.pool after initialize()",
    },
  },
  {
    name: "Mongoose",
    // Of the default instance, a connection and a model.
    methods: ["pluralize", "getClient", "hydrate"],
    clients: { mongodb: "mongoose.connection.getClient() after connect()" },
  },
];

const NEW_CLIENTS: Readonly<Record<Adapter, string>> = {
  postgres: "new pg.Pool({ connectionString: url })",
  mysql: "createPool(url) from mysql2",
  sqlite: "new Database(path) from better-sqlite3 or libsql",
  mongodb: "new MongoClient(url)",
};

/** The error for anything but a client of the adapter's driver. `rule` names that client. */
export function wrongClientError(adapter: Adapter, rule: string, client: unknown): InvalidOptionError {
  const option = `${adapter}(client)`;
  // The usual message says to await it, and other advice would distract from that.
  if (client instanceof Promise) return new InvalidOptionError(option, rule, client);

  const orm = ORMS.find(({ methods }) =>
    methods.some((method) => typeof fieldOf(client, method) === "function"),
  );
  const got = orm === undefined ? formatValue(client) : `a ${orm.name} object`;
  const instead = orm?.clients?.[adapter] ?? NEW_CLIENTS[adapter];

  const message =
    `option ${option} must be ${rule}; got ${got}. Pass ${instead}, ` +
    `or give the database's URL to openLocker({ backends: [url] }) from quorum-lock/config`;
  return new InvalidOptionError(option, rule, client, message);
}
