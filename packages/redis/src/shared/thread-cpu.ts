import { openSync, readSync } from 'node:fs';

const sumMs = ({ user, system }: NodeJS.CpuUsage): number => (user + system) / 1_000;

/** Reads thread CPU time on Linux, and throws elsewhere. Keeps the file open in case clients exhaust descriptors. */
function openSchedstatReader(): () => number {
  const file = openSync('/proc/thread-self/schedstat', 'r');
  const text = Buffer.alloc(64);
  // The first field is the CPU time in nanoseconds.
  return () => Number.parseInt(text.toString('latin1', 0, readSync(file, text, 0, text.length, 0)), 10) / 1e6;
}

function chooseReader(): () => number {
  // Available since Node.js 23.9.
  const { threadCpuUsage } = process as { readonly threadCpuUsage?: () => NodeJS.CpuUsage };
  if (threadCpuUsage) return () => sumMs(threadCpuUsage.call(process));
  try {
    const read = openSchedstatReader();
    if (read() > 0) return read;
  } catch {
    // Fall back to process CPU time.
  }
  return () => sumMs(process.cpuUsage());
}

let readCpuMs: (() => number) | undefined;

/**
 * Returns this thread's CPU time, falling back to process CPU time. The fallback includes compiler and garbage
 * collector threads, which can use more than a script does, especially just after startup.
 */
export function threadCpuMs(): number {
  readCpuMs ??= chooseReader();
  return readCpuMs();
}
