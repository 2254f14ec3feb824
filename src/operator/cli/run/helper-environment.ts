/** The environment for our own helper processes. */

/**
 * The flags with which Yarn Plug'n'Play loads `.pnp.cjs` and `.pnp.loader.mjs`. Yarn quotes a path with
 * spaces.
 */
const PLUG_AND_PLAY_HOOK =
  /(?<=^|\s)(?:--require|-r|--experimental-loader|--loader)[ =](?:"[^"]*\.pnp\.(?:c?js|loader\.mjs)"|\S*\.pnp\.(?:c?js|loader\.mjs))(?=\s|$)/g;

/**
 * Removes `NODE_OPTIONS`, since flags such as `--inspect` or a tracer's hooks are meant for the application.
 * Yarn's hooks stay: under Plug'n'Play this package is a zip file, which Node cannot read without them.
 *
 * Also removes `NODE_EXTRA_CA_CERTS`. A helper opens no connection, and reading a system's bundle of
 * certificates can double the time that Node takes to start.
 */
export function helperEnvironment(env: NodeJS.ProcessEnv): NodeJS.ProcessEnv {
  const { NODE_OPTIONS: options = "", NODE_EXTRA_CA_CERTS: _, ...others } = env;
  const hooks = options.match(PLUG_AND_PLAY_HOOK);
  return hooks === null ? others : { ...others, NODE_OPTIONS: hooks.join(" ") };
}
