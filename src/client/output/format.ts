import { isUtf8 } from 'node:buffer';
import type { NodeStatus, ReadLevel, SavedMoment, ServerInfo } from '#protocol';

const Ascii = { tab: 9, lineFeed: 10, space: 32, quote: 34, delete: 127 } as const;
const isPrintableAscii = (byte: number): boolean => byte >= Ascii.space && byte < Ascii.delete;

/** The consistency levels for a snapshot. */
export type SaveLevel = Extract<ReadLevel, 'linearizable' | 'local'>;

/** Formats a server as a single line of protobuf text, omitting false and empty fields. */
export function formatServer(server: ServerInfo): string {
  const fields: string[] = [];
  if (server.id !== '') fields.push(`id:${JSON.stringify(server.id)}`);
  if (server.rpcAddr !== '') fields.push(`rpc_addr:${JSON.stringify(server.rpcAddr)}`);
  if (server.isLeader) fields.push('is_leader:true');
  if (server.voteStatus) fields.push(`vote_status:${JSON.stringify(server.voteStatus)}`);
  return fields.join('  ');
}

/** Formats the status of the servers as a table, followed by warnings about unencrypted peers and full disks. */
export function formatStatus(
  views: readonly (NodeStatus | { readonly id: string; readonly rpcAddr: string; readonly error: string })[],
): string[] {
  const rows = [['id', 'address', 'role', 'ready', 'term', 'applied', 'entries', 'bytes', 'state hash']];
  for (const view of views) {
    if ('error' in view) rows.push([view.id, view.rpcAddr, `no response: ${view.error}`]);
    else {
      const { id, rpcAddr, role, isReady, term, appliedIndex, entries, liveBytes, stateHash } = view;
      const numbers = [term, appliedIndex, entries].map(String);
      rows.push([id, rpcAddr, role, isReady ? 'yes' : 'no', ...numbers, formatBytes(liveBytes), stateHash]);
    }
  }
  const statuses = views.filter((view): view is NodeStatus => !('error' in view));
  const lines = alignColumns(rows);
  for (const { id, isDiskFull } of statuses)
    if (isDiskFull)
      lines.push(
        `the disk of ${id} is full: it accepts no more log entries, and becomes leader only if no other node can`,
      );
  return lines.map(escapeLine);
}

/** Pads the cells of a table. The first row is the header, and shorter rows are errors. */
export function alignColumns(rows: readonly string[][]): string[] {
  const header = rows[0]!;
  const completeRows = rows.filter((row) => row.length === header.length);
  const widths = header.map((_, column) => {
    // An error row affects only the widths of the ID and address, because its message spans the other columns.
    const measuredRows = column < 2 ? rows : completeRows;
    return Math.max(...measuredRows.map((row) => (row[column] ?? '').length));
  });
  return rows.map((row) =>
    row
      .map((text, column) => text.padEnd(widths[column]!))
      .join('  ')
      .trimEnd(),
  );
}

/** Summarizes fault tolerance, memory and backup state as reported by the leader, or else by the first node. */
export function formatSummary(views: readonly NodeStatus[]): string[] {
  const {
    liveBytes = 0,
    maxBytes,
    backup,
    faultTolerance,
  } = views.find(({ role }) => role === 'leader') ?? views[0] ?? {};
  // Merge the reports of all nodes, because the leader may not know about a lost node yet.
  const lostNodes = new Set(views.flatMap((view) => view.faultTolerance?.lostNodes ?? []));
  const lines = [...lostNodes].map(
    (name) =>
      `${name} failed and was removed; restart it with an empty data directory, add another node, or forget it with: dcache-client leave ${name}`,
  );
  // Skip warnings that are printed elsewhere: the backup error, and any full disk that a node reports itself.
  const isShownElsewhere = (text: string): boolean =>
    Boolean(backup?.error && text.endsWith(backup.error)) ||
    views.some(({ id, isDiskFull }) => isDiskFull && text.startsWith(`the disk of ${id} is full`));
  // Add each node's own warnings, because there may be no leader to collect them.
  const warnings = new Set([faultTolerance, ...views].flatMap((source) => source?.warnings ?? []));
  lines.push(...[...warnings].filter((text) => !isShownElsewhere(text)));
  const acceptsWrites = views.some(({ leader }) => leader !== undefined) && !faultTolerance?.outage;
  const toleratedFailures = acceptsWrites ? faultTolerance?.toleratedFailures : undefined;
  if (toleratedFailures === 0) lines.push('fault tolerance: none; one more voter failure will stop the cluster');
  else if (toleratedFailures !== undefined)
    lines.push(
      `fault tolerance: the cluster survives ${toleratedFailures} more ${toleratedFailures === 1 ? 'failure' : 'failures'}`,
    );
  if (maxBytes)
    lines.push(
      `memory: ${formatBytes(liveBytes)} of ${formatBytes(maxBytes)} (${Math.round((100 * liveBytes) / maxBytes)}%)`,
    );
  if (backup)
    lines.push(`backup lag: ${backup.lagMs === undefined ? 'unknown' : `${(backup.lagMs / 1_000).toFixed(1)} s`}`);
  if (backup?.error) lines.push(`the backup is failing: ${backup.error}`);
  return lines.map(escapeLine);
}

/** Escapes control characters, so that names and errors from other nodes cannot control the terminal. */
export function escapeLine(line: string): string {
  // Remove the newline that `formatValue` appends.
  return formatValue(Buffer.from(line)).text.slice(0, -1);
}

/**
 * Formats a value for a terminal, ending with a newline. Control characters and non-text bytes are shown as `\xNN`,
 * and `escaped` counts the bytes shown that way.
 */
export function formatValue(value: Uint8Array): { readonly text: string; readonly escaped: number } {
  let escaped = 0;
  const toHex = (bytes: Uint8Array): string => {
    escaped += bytes.length;
    return Array.from(bytes, (byte) => `\\x${byte.toString(16).padStart(2, '0')}`).join('');
  };
  let text: string;
  try {
    // Escape control characters (C0, DEL and C1) other than tab and line feed, because they can start terminal
    // commands. Also escape bidirectional controls, which reorder the text that follows.
    text = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })
      .decode(value)
      .replaceAll(/[^\P{Cc}\t\n]|[\u202a-\u202e\u2066-\u2069]/gu, (control) => toHex(Buffer.from(control)));
  } catch {
    // The value is not valid UTF-8, so escape all non-ASCII bytes too.
    text = '';
    for (let at = 0; at < value.length; at++) {
      const byte = value[at]!;
      text +=
        byte === Ascii.tab || byte === Ascii.lineFeed || isPrintableAscii(byte)
          ? String.fromCharCode(byte)
          : toHex(value.subarray(at, at + 1));
    }
  }
  return { text: text.endsWith('\n') ? text : `${text}\n`, escaped };
}

/**
 * Formats a key on a single line. A key that contains control characters or starts with a quote is quoted and escaped,
 * so that no two keys look alike. If `isForDisplay` is set, invalid UTF-8 and bidirectional controls are escaped too.
 */
export function formatKey(key: Uint8Array, isForDisplay: boolean): string | Uint8Array {
  const text = isUtf8(key) ? Buffer.from(key).toString() : undefined;
  const controlPattern = isForDisplay ? /[\p{Cc}\p{Bidi_Control}]/u : /\p{Cc}/u;
  const hasControl =
    text === undefined ? key.some((byte) => byte < Ascii.space || byte === Ascii.delete) : controlPattern.test(text);
  const needsQuotes = hasControl || key[0] === Ascii.quote || (isForDisplay && text === undefined);
  if (!needsQuotes) return text ?? key;
  const toEscapes = (bytes: Uint8Array): string =>
    Array.from(bytes, (byte) => escapes[byte] ?? `\\x${byte.toString(16).padStart(2, '0')}`).join('');
  const escapedKey =
    text === undefined
      ? Array.from(key, (byte) =>
          isPrintableAscii(byte) && !escapes[byte] ? String.fromCharCode(byte) : toEscapes(Uint8Array.of(byte)),
        ).join('')
      : text.replaceAll(/[\p{Cc}\p{Bidi_Control}"\\]/gu, (character) => toEscapes(Buffer.from(character)));
  return `"${escapedKey}"`;
}

/** The short escape sequences, keyed by byte value. */
const escapes: Readonly<Record<number, string>> = { 9: '\\t', 10: '\\n', 13: '\\r', 34: '\\"', 92: '\\\\' };

/** Formats a size, such as `512 B`, `1.5 KiB` and `20.0 MiB`. */
export function formatBytes(bytes: number): string {
  const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB'];
  let power = 0;
  while (bytes >= 1024 && power < units.length - 1) {
    bytes /= 1024;
    power++;
  }
  return `${power === 0 ? bytes : bytes.toFixed(1)} ${units[power]}`;
}

/**
 * Describes a saved snapshot. For a snapshot of a single server, includes its log position, so that several can be
 * compared.
 */
export function formatSaved(bytes: number, level: SaveLevel, moment: SavedMoment): string {
  const summary = `saved ${formatEntryCount(moment.entries)}, ${formatBytes(bytes)}`;
  if (level !== 'local') return summary;
  const { id, appliedIndex, appliedTerm, stampMs } = moment;
  const position = `applied index ${appliedIndex}, term ${appliedTerm}, log time ${new Date(stampMs).toISOString()}`;
  return `${summary}, from the local state of ${id}: ${position}\nthe last acknowledged writes may be missing; if several nodes survived, use the snapshot with the highest applied index`;
}

export function formatEntryCount(entries: number): string {
  return entries === 1 ? '1 entry' : `${entries} entries`;
}
