/** Returns the text of a file, or an empty string if it cannot be read. */
type ReadFile = (path: string) => string;

/**
 * Returns the lowest memory limit of this process's cgroup and its visible ancestors. If there is no limit, the result
 * is Infinity or a huge number.
 *
 * `reportedBytes` is the limit reported by the runtime, or 0. It is not enough on its own: it ignores ancestors, and on
 * cgroup v1 it may be only a soft limit.
 */
export function cgroupBytes(read: ReadFile, reportedBytes: number): number {
  const groups = read('/proc/self/cgroup');
  // Each line is `ID:CONTROLLERS:PATH`. On v1, use the line for the memory controller. The v2 line is `0::PATH`.
  const v1Path = /^\d+:(?:[^:\n]*,)?memory(?:,[^:\n]*)?:(.*)$/m.exec(groups)?.[1];
  const v2Path = /^0::(.*)$/m.exec(groups)?.[1] ?? '';
  const directories =
    v1Path === undefined ? ancestry('/sys/fs/cgroup', v2Path) : ancestry('/sys/fs/cgroup/memory', v1Path);
  const readLimits = (name: string, pattern = /^(\d+)/): number[] =>
    directories.map((directory) => Number(pattern.exec(read(`${directory}/${name}`))?.[1]));
  if (v1Path === undefined) return lowest([reportedBytes, ...readLimits('memory.max'), ...readLimits('memory.high')]);
  return lowest([
    readLimits('memory.soft_limit_in_bytes').includes(reportedBytes) ? 0 : reportedBytes,
    ...readLimits('memory.limit_in_bytes'),
    // This includes the ancestors that a container cannot see.
    ...readLimits('memory.stat', /^hierarchical_memory_limit (\d+)/m),
  ]);
}

/**
 * Lists the directories of a cgroup and its ancestors. In a container, the mount point is the container's own group,
 * and the directories below it may not exist.
 */
function ancestry(mountPoint: string, path: string): string[] {
  const names = [mountPoint, ...path.split('/').filter(Boolean)];
  return names.map((_, depth) => names.slice(0, depth + 1).join('/'));
}

/** The lowest limit, ignoring 0 and NaN (unset or unreadable). Infinity if none remains. */
function lowest(limits: readonly number[]): number {
  return Math.min(...limits.filter((bytes) => bytes > 0));
}
