/** Brings the generated module of Redis scripts up to date. */
export default async function setup(): Promise<void> {
  await import("../../../scripts/embed-lua.mjs");
}
