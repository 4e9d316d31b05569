import { containerBytes, settingName } from '@dcache/base';

const mib = 1_048_576;
/** The memory of a process with an empty node. */
const processBytes = 96 * mib;

/**
 * Lowers the default limit of the keys to a quarter of the container, and further if the process itself takes much of
 * it. Keys take 1.4 times their limit, and twice that during a snapshot; requests and the application need the rest.
 * Above the limit of the container, the system kills the process without a word.
 */
export function fitToContainer(maxBytes: number): number {
  const bytes = Math.min(containerBytes() / 4, Math.max(4 * mib, 0.3 * (containerBytes() - processBytes)));
  return Math.min(maxBytes, Math.max(1, Math.floor(bytes / mib)) * mib);
}

/** A warning if keys of this size cannot fit into the container even without a snapshot. */
export function containerWarning(maxBytes: number): string | undefined {
  if (1.4 * maxBytes <= containerBytes()) return undefined;
  const [keys, all, safe] = [maxBytes, containerBytes(), fitToContainer(maxBytes)].map((one) => Math.round(one / mib));
  return (
    `the keys may take ${keys} MiB (${settingName('max-bytes')}), but the container has ${all} MiB of memory, so ` +
    `the system may kill this process; give it more, or send CONFIG SET maxmemory ${safe}mb`
  );
}
