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
 */
export function helperEnvironment(env: NodeJS.ProcessEnv): NodeJS.ProcessEnv {
  const { NODE_OPTIONS: options = "", ...others } = env;
  const hooks = options.match(PLUG_AND_PLAY_HOOK);
  return hooks === null ? others : { ...others, NODE_OPTIONS: hooks.join(" ") };
}
