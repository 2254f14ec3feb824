// Runs a server in a container, through its image's own entry point.
//
// The engine may be in a virtual machine, as on Docker Desktop. So the host only reaches the server through a
// published port, and every fault goes through the engine: on the host, a container's pid may belong to an
// unrelated process.
import { createWriteStream } from "node:fs";
import { GenericContainer, getContainerRuntimeClient, Wait } from "testcontainers";
import { PortTaken } from "./free-port.js";
import { logOf, type Controls, type Launch } from "./server-body.js";

class ServerContainer extends GenericContainer {
  /** Known even if the start fails. */
  id: string | undefined;

  /**
   * The port is fixed, so that clients find a restarted server. On its own, testcontainers would publish it
   * on every interface.
   */
  withLoopbackPort(port: number): this {
    this.withExposedPorts(port);
    this.hostConfig.PortBindings = { [`${port}/tcp`]: [{ HostIp: "127.0.0.1", HostPort: String(port) }] };
    return this;
  }

  protected override async containerCreated(id: string): Promise<void> {
    this.id = id;
  }
}

export async function startContainer({ server, port, args, env, dir, uid }: Launch): Promise<Controls> {
  if (server.image === undefined || port === undefined)
    throw new Error(`${server.name} needs an image and a port to run in a container`);

  const container = new ServerContainer(server.image)
    .withCommand([server.command, ...args])
    .withEnvironment(env)
    .withLoopbackPort(port)
    // As the folder's owner, so that the tests can edit and delete the server's files.
    .withUser(`${uid ?? process.getuid?.()}:${uid ?? process.getgid?.()}`)
    .withBindMounts([{ source: dir, target: dir }])
    .withWorkingDir(dir)
    .withLogConsumer((output) => output.pipe(createWriteStream(logOf(dir), { flags: "a" })))
    // The caller waits until the server is ready, as it does for a process.
    .withWaitStrategy(Wait.forAll([]));

  try {
    return await controlsOf((await container.start()).getId());
  } catch (cause) {
    if (container.id === undefined) throw cause;
    const failed = await controlsOf(container.id);
    const output = await failed.logs().finally(() => failed.kill());
    if (/already (in use|allocated)/.test(String(cause)))
      throw new PortTaken(`port ${port} is taken`, { cause });
    throw new Error(`${server.image} didn't start; it said:\n${output}`, { cause });
  }
}

async function controlsOf(id: string): Promise<Controls & { logs(): Promise<string> }> {
  const container = (await getContainerRuntimeClient()).container.getById(id);
  let removal: Promise<unknown> | undefined;
  const is = async (state: "Running" | "Paused"): Promise<boolean> =>
    removal === undefined && (await container.inspect()).State[state];

  return {
    pid: undefined,
    running: () => is("Running"),
    async freeze() {
      if (!(await is("Paused"))) await container.pause();
    },
    async thaw() {
      if (await is("Paused")) await container.unpause();
    },
    // This sends SIGKILL. Unpausing first would let a frozen server execute the requests that have queued up.
    kill: async () => void (await (removal ??= container.remove({ force: true, v: true }))),
    logs: async () => String(await container.logs({ stdout: true, stderr: true })),
  };
}
