/** Throws on a Node.js that is too old. npm only warns about it, and a node would fail much later, in a long script. */
export function checkRuntime(): void {
  if (!process.threadCpuUsage)
    throw new TypeError(`dcache requires Node.js 26, but this is ${process.version}; upgrade it`);
}
