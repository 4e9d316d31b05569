/**
 * Returns this thread's CPU time. The process's CPU time includes compiler and garbage collector threads, which can
 * use more than a script does, especially just after startup.
 */
export function threadCpuMs(): number {
  const { user, system } = process.threadCpuUsage();
  return (user + system) / 1_000;
}
