import { openSync, readSync } from 'node:fs';

const sumMs = ({ user, system }: NodeJS.CpuUsage): number => (user + system) / 1_000;

/** The file stays open, so that reading it cannot fail when clients have taken all descriptors. Throws on other systems. */
function fromLinux(): () => number {
  const file = openSync('/proc/thread-self/schedstat', 'r');
  const text = Buffer.alloc(64);
  // The first field is the CPU time in nanoseconds.
  return () => Number.parseInt(text.toString('latin1', 0, readSync(file, text, 0, text.length, 0)), 10) / 1e6;
}

function choose(): () => number {
  // Node.js 23.9 has it.
  const { threadCpuUsage } = process as { readonly threadCpuUsage?: () => NodeJS.CpuUsage };
  if (threadCpuUsage) return () => sumMs(threadCpuUsage.call(process));
  try {
    const read = fromLinux();
    if (read() > 0) return read;
  } catch {
    // The time of the process is the best that is left.
  }
  return () => sumMs(process.cpuUsage());
}

let chosen: (() => number) | undefined;

/**
 * The CPU time of this thread in milliseconds, or that of the process where it is not available. The threads of the compiler and of
 * the garbage collector can take more than a script, especially soon after the start.
 */
export function threadCpuMs(): number {
  chosen ??= choose();
  return chosen();
}
