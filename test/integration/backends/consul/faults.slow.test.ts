/**
 * Faults between a locker and a real Consul. Each gives a coded error in time that names backend and cause.
 */
import { createServer as createHttpServer, type RequestListener } from "node:http";
import { createServer as createHttpsServer } from "node:https";
import { readFileSync } from "node:fs";
import { createServer, type AddressInfo } from "node:net";
import { expect } from "vitest";
import { consul } from "../../../../src/backends/consul.js";
import { acquire, BOB, eventually, expectFault, grant, putInService } from "../../../support/kit.js";
import { certificate } from "../../../support/servers/certificates.js";
import { describeWithServer } from "../../../support/servers/needs.js";
import { pendingWrites } from "../every/pending-writes.js";
import { ask, backendOn, test } from "./kit.js";
import { readExample } from "../../../package/examples/add-examples.js";

const MASTER = "11111111-2222-3333-4444-555555555555";
/** Requests without a token are the master's, so that the test server can be asked whether it is ready. */
const ACL = `acl { enabled = true default_policy = "deny" tokens { master = "${MASTER}" default = "${MASTER}" } }`;

await describeWithServer("consul-1.7", "what Consul refuses", () => {
  test("unknown tokens and missing permissions have distinct errors, and the documented permissions suffice", async ({
    consulServer,
    session,
  }) => {
    const server = await consulServer({ hcl: ACL });
    await eventually("its rules are in force", async () => {
      const { status } = await ask(server, "GET", "/v1/acl/tokens", { token: MASTER });
      return status === 200;
    });
    const unknown = session(backendOn(server, { token: "99999999-2222-3333-4444-555555555555" }));
    const error = await expectFault(
      acquire(unknown, "k"),
      "BACKEND_AUTH",
      /invalid ACL token.*ACL not found/,
    );
    expect(error.effect).toBe("none");
    expect(JSON.stringify(error)).not.toContain("99999999");
    const powerless = await tokenFor(server, 'key_prefix "elsewhere/" { policy = "write" }');
    const none = session(backendOn(server, { token: powerless }));
    const denied = await expectFault(
      acquire(none, "k"),
      "BACKEND_NO_PERMISSION",
      /permission denied.*Permission denied/,
    );
    expect(denied.effect).toBe("none");

    // The documented rule for another prefix, which leaves the server without a name.
    const rule = readExample("backends/consul-policy.hcl");
    expect(rule).toContain('"quorum-lock/"');
    const least = await tokenFor(server, rule.replace("quorum-lock/", "locks/"));
    const narrow = session(backendOn(server, { token: least, prefix: "locks" }));
    await putInService(narrow);
    await grant(narrow, "k");
    await acquire(narrow, "k", { owner: BOB });
    expect(await narrow.list({ prefix: "", cursor: undefined, pageSize: 9 })).toMatchObject({ keys: ["k"] });
    const status = await narrow.status();
    expect(status.identity.serverId, "known by its metadata record only").toBe(status.identity.incarnation);
    expect(await narrow.checkHealth()).toMatchObject({
      server: "Consul",
      findings: [{}, { isUnread: true }],
    });

    const withName = await tokenFor(
      server,
      'key_prefix "quorum-lock/" { policy = "write" } agent_prefix "" { policy = "read" }',
    );
    const wide = session(backendOn(server, { token: withName }));
    await putInService(wide);
    const known = await wide.status();
    expect(known.identity.serverId).not.toBe(known.identity.incarnation);
    const health = await wide.checkHealth();
    expect(health.server).toMatch(/^Consul 1\./);
    expect(health.findings.map(({ level }) => level)).toEqual(health.findings.map(() => "good"));
  });

  test("a token that may not read a held lock gets an error, instead of a free key", async ({
    consulServer,
    session,
  }) => {
    const server = await consulServer({ hcl: ACL });
    const holder = session(backendOn(server));
    await eventually("its rules are in force", () => putInService(holder));
    await grant(holder, "k");

    for (const readable of ["elsewhere/", "quorum-lock/meta", "quorum-lock/keys/"]) {
      const token = await tokenFor(server, `key_prefix "${readable}" { policy = "read" }`);
      const reader = session(backendOn(server, { token }));
      await expectFault(reader.peekAtKeys(["k"]), "BACKEND_NO_PERMISSION");
      await expectFault(reader.inspect("k"), "BACKEND_NO_PERMISSION");
    }
    const token = await tokenFor(server, 'key_prefix "quorum-lock/" { policy = "read" }');
    expect((await session(backendOn(server, { token })).inspect("k")).lock).toBeDefined();
  });

  test("the clock that check reports is right at any point of a second", async ({ place, session }) => {
    const opened = session(backendOn(place));
    for (const untilMs = Date.now() + 1_000; Date.now() < untilMs;) {
      const beforeMs = Date.now();
      const { wallMs = Number.NaN, wallGrainMs = 1 } = await opened.checkHealth();
      expect(wallMs + wallGrainMs).toBeGreaterThanOrEqual(beforeMs);
      expect(wallMs - wallGrainMs).toBeLessThanOrEqual(Date.now());
    }
  });
});

async function tokenFor(server: { readonly port: number }, rules: string): Promise<string> {
  const body = (fields: object): { body: string; token: string } => ({
    body: JSON.stringify(fields),
    token: MASTER,
  });
  const name = `p${rules.length}`;
  await ask(server, "PUT", "/v1/acl/policy", body({ Name: name, Rules: rules }));
  const { text } = await ask(server, "PUT", "/v1/acl/token", body({ Policies: [{ Name: name }] }));
  return (JSON.parse(text) as { SecretID: string }).SecretID;
}

await describeWithServer("consul-1.7", "a server that is not Consul, or is unhealthy", () => {
  test("a request is not repeated when its connection breaks, and its effect is unknown", async ({
    session,
    after,
  }) => {
    let requests = 0;
    const other = createServer((socket) => {
      socket.on("error", () => undefined);
      socket.on("data", (request) => {
        // The dial's own read.
        if (String(request).startsWith("GET"))
          return void socket.write("HTTP/1.1 404 Not Found\r\nContent-Length: 0\r\n\r\n");
        requests++;
        socket.resetAndDestroy();
      });
    });
    const { port } = await listening(other, after);
    const fault = await expectFault(
      acquire(session(backendOn({ port })), "k"),
      "BACKEND_DISCONNECTED",
      /may still execute/,
    );
    expect(fault.effect).toBe("unknown");
    expect(requests).toBe(1);
  });

  test.for<{
    readonly what: string;
    readonly listener: RequestListener;
    readonly code: "BACKEND_UNSUPPORTED" | "BACKEND_REFUSED" | "BACKEND_BUSY";
    readonly words: RegExp;
  }>([
    {
      what: "a page that is not found",
      listener: answering(404, "404 page not found"),
      code: "BACKEND_UNSUPPORTED",
      words: /not Consul/,
    },
    {
      what: "a web page",
      listener: answering(200, "<html>"),
      code: "BACKEND_REFUSED",
      words: /not from Consul/,
    },
    {
      what: "a redirection, which would send a token elsewhere",
      listener: answering(301, ""),
      code: "BACKEND_REFUSED",
      words: /status 301/,
    },
    {
      what: "an answer without Date",
      listener: answering(200, '{"Results":[]}', false),
      code: "BACKEND_UNSUPPORTED",
      words: /no Date header/,
    },
    {
      what: "too many requests",
      listener: answering(429, "rate limit"),
      code: "BACKEND_BUSY",
      words: /throttling requests/,
    },
    {
      what: "a lost leader",
      listener: answering(500, "leadership lost while committing log"),
      code: "BACKEND_REFUSED",
      words: /leadership lost/,
    },
    {
      what: "an election",
      listener: answering(500, "No cluster leader"),
      code: "BACKEND_BUSY",
      words: /has no leader/,
    },
    {
      what: "a conflict without a reason",
      listener: answering(409, "{}"),
      code: "BACKEND_REFUSED",
      words: /status 409/,
    },
  ])("$what is a coded error", async ({ listener, code, words }, { session, after }) => {
    const { port } = await listening(createHttpServer(listener), after);
    await expectFault(acquire(session(backendOn({ port })), "k"), code, words);
  });

  test.for([
    [200, '{"Results":null}', "written"],
    [409, '{"Errors":[{"What":"index is stale"}]}', "conflict"],
  ] as const)("the terse answer %i %s to a write means %s", async ([status, text, outcome], { after }) => {
    let listener = answering(200, '{"Results":[]}');
    const server = await listening(
      createHttpServer((...args) => listener(...args)),
      after,
    );
    const writes = await pendingWrites(backendOn(server), after);
    listener = answering(status, text);

    expect(await writes.alone()).toBe(outcome);
  });

  test("is only reached over HTTPS if its certificate is trusted", async ({ session, after }) => {
    const [ca, cert, key] = ["ca.pem", "server.pem", "server.key"].map((name) =>
      readFileSync(certificate(name)),
    );
    const { port } = await listening(
      createHttpsServer({ cert, key }, answering(200, '{"Results":[]}')),
      after,
    );
    const peekWith = (tls: object) =>
      session(consul(`https://127.0.0.1:${port}`, { tls: { servername: "locks.internal", ...tls } })).peek();

    expect(await peekWith({ ca })).toEqual({ kind: "blank" });
    await expectFault(peekWith({}), "BACKEND_NOT_CONNECTED", /certificate/);
  });
});

function answering(status: number, text: string, date = true): RequestListener {
  return (_, response) => {
    response.sendDate = date;
    response.writeHead(status, status === 301 ? { location: "http://127.0.0.1:1/" } : {}).end(text);
  };
}

async function listening(
  server: ReturnType<typeof createServer>,
  after: (close: () => unknown) => void,
): Promise<{ readonly port: number }> {
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  after(() => server.close());
  return { port: (server.address() as AddressInfo).port };
}
