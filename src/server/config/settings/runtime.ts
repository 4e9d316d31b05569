/** Throws on a Node.js that is too old. npm only warns about it, and a node would fail much later, in a long script. */
export function checkRuntime(): void {
  const { node, bun, deno } = process.versions;
  // Bun and Deno report the version of Node.js that they imitate, which says little about their features.
  if (!bun && !deno && Number.parseInt(node, 10) < 26)
    throw new TypeError(`dcache requires Node.js 26, but this is v${node}; upgrade it`);
}
