/**
 * The migration recipe in docs/locking/recipes.md, with Flyway on a new database. Prisma would download its
 * engine from outside npm.
 */
import { describe, expect, onTestFinished } from "vitest";
import { askMysql, askPostgres, test } from "../../integration/cli/with-servers.js";
import { hasPrograms } from "../../support/servers/has-programs.js";
import { describeWithServers } from "../../support/servers/needs.js";
import { install } from "../installed.js";

const FLYWAY = "13.13.0";
const DEPENDENCIES = [
  ["org.flywaydb", "flyway-mysql", FLYWAY],
  ["org.flywaydb", "flyway-database-postgresql", FLYWAY],
  ["org.mariadb.jdbc", "mariadb-java-client", "3.5.11"],
  ["org.postgresql", "postgresql", "42.7.15"],
];
const coordinates = ([group, artifact, version]: readonly string[]): string =>
  `<groupId>${group}</groupId><artifactId>${artifact}</artifactId><version>${version}</version>`;
const POM = `<project><modelVersion>4.0.0</modelVersion>${coordinates(["test", "shop", "1"])}
  <build><plugins><plugin>${coordinates(["org.flywaydb", "flyway-maven-plugin", FLYWAY])}
    <dependencies>${DEPENDENCIES.map((each) => `<dependency>${coordinates(each)}</dependency>`).join("")}</dependencies>
  </plugin></plugins></build></project>`;

/** The user `app` starts out with permissions on its own tables only. */
const DATABASES = {
  mariadb: {
    backend: "mysql://app@db.internal/app?table=quorum_lock_app.quorum_lock",
    grant: "GRANT CREATE, SELECT, INSERT, UPDATE, DELETE ON quorum_lock_app.* TO app",
    ask: askMysql,
    permit: "CREATE USER app; GRANT ALL ON app.* TO app",
    jdbc: "mariadb",
  },
  postgres: {
    backend: "postgres://app@db.internal/app",
    grant: "GRANT CREATE ON DATABASE app TO app",
    ask: askPostgres,
    permit: "CREATE ROLE app LOGIN; GRANT ALL ON SCHEMA public TO app",
    jdbc: "postgresql",
  },
};

await describeWithServers(["mariadb", "postgres"], "the migration recipe", (name) => {
  describe.runIf(hasPrograms("mvn"))("with Flyway", () => {
    test("migrates a new database once when two pods start", async ({ started }) => {
      const { backend, grant, ask, permit, jdbc } = DATABASES[name];
      const { url, port } = await started(name);
      const asAdministrator = url.replace(/\w+$/, "app");
      await ask(url, "CREATE DATABASE app");
      await ask(asAdministrator, permit);

      const project = await install(["pg", "mysql2"]);
      onTestFinished(() => project.remove());
      await project.write("pom.xml", POM);
      await project.write("src/main/resources/db/migration/V1__orders.sql", "CREATE TABLE orders (id int);");

      const run = "node node_modules/quorum-lock/dist/bin/main.js run --key migrate --wait 10m --";
      const flyway = `mvn --batch-mode -Dflyway.url=jdbc:${jdbc}://db.internal/app -Dflyway.user=app`;
      const script = `QUORUM_LOCK_BACKENDS='${backend}' ${run} ${flyway} flyway:migrate`;
      const pod = (): Promise<string> =>
        project.run("sh", ["-c", script.replaceAll("db.internal", `127.0.0.1:${port}`)]);

      await ask(asAdministrator, grant);
      const logs = await Promise.all([pod(), pod()]);
      expect(logs.filter((log) => log.includes("Successfully applied 1 migration"))).toHaveLength(1);
      await ask(asAdministrator, "SELECT * FROM orders");
    });
  });
});
