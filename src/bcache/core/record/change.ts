// Nodes exchange records: a value, the deletion of a key, or the deletion of many keys by a tag, a prefix or a
// namespace.
//
// For example, node A calls `invalidateTags('news')`, and sends one record with the tag. Node B deletes all of its
// values with this tag, including values that A does not hold.

import type { Version } from './version.ts';

/** What a record does. Append only: these numbers are part of the wire format. */
export const ChangeKind = { set: 0, delete: 1, clear: 2, invalidate: 3 } as const;
export type ChangeKind = (typeof ChangeKind)[keyof typeof ChangeKind];

/**
 * A versioned record, as nodes exchange and merge it. `set` and `delete` concern one key. `clear` concerns a whole
 * namespace; its key is empty. `invalidate` concerns a tag or a prefix; its key is the tag.
 *
 * `version.ts` says which of two records wins, and defines the inherited `stamp`, `origin` and `dot`.
 * `merge.ts` applies a record.
 */
export interface Change extends Version {
  readonly kind: ChangeKind;
  /** The name of the namespace. */
  readonly space: string;
  readonly key: string;
  /** Expiry time of the value in cluster time, in milliseconds since 1970; 0 for never. */
  readonly expiresAtMs: number;
  /** How long an expired value may still be returned while it is being reloaded, or if reloading fails. */
  readonly graceMs: number;
  readonly tags: readonly string[];
  /** The encoded value of a `set`; empty for all others. */
  readonly value: Uint8Array;
}

/** A prefix deletion is sent as the invalidation of an implicit tag that every key with that prefix has. */
const prefixMark = '\0prefix:';

export function prefixTag(prefix: string): string {
  return prefixMark + prefix;
}

/** The prefix that a tag stands for, or undefined for any other tag. */
export function prefixOf(tag: string): string | undefined {
  return tag.startsWith(prefixMark) ? tag.slice(prefixMark.length) : undefined;
}

/**
 * Prefix of the tag that marks a forwarded record. A node can send another node's record among its own updates
 * (`departed.ts`). The first tag then contains the version of the record: `\0@`, the dot in base 36, `:`, the origin.
 */
const forwardMark = '\0@';

/** Maximum number of tags per record. */
export const maxTags = 1024;

/**
 * Wraps another node's record so that this node can issue it at `dot`. If there is no room for another tag, only the
 * dot changes.
 */
export function wrapForwarded(change: Change, dot: number): Change {
  if (change.tags.length >= maxTags) return { ...change, dot };
  return { ...change, dot, tags: [`${forwardMark}${change.dot.toString(36)}:${change.origin}`, ...change.tags] };
}

/** Restores a forwarded record to its original form. Other records are returned unchanged. */
export function unwrapForwarded(change: Change): Change {
  const [mark] = change.tags;
  if (mark === undefined || !mark.startsWith(forwardMark)) return change;
  const tags = change.tags.slice(1);
  // The tag has the form `dot:origin`. The dot is the time at which the origin issued the record, in base 36.
  const [, dotText = '', origin = ''] = /^([0-9a-z]+):(.+)$/s.exec(mark.slice(forwardMark.length)) ?? [];
  const dot = Number.parseInt(dotText, 36);
  // If the embedded version is invalid, attribute the record to its sender.
  return dot >= change.stamp && dot <= change.dot ? { ...change, dot, origin, tags } : { ...change, tags };
}

/** The tags of a deletion by which a node withdraws its own fill (`withdraw.ts`). Older releases ignore them. */
export const withdrawalTags: readonly string[] = ['\0w'];

export function isWithdrawal({ kind, tags }: Change): boolean {
  return kind === ChangeKind.delete && tags[0] === withdrawalTags[0];
}

export const noBytes: Uint8Array = new Uint8Array(0);
export const noTags: readonly string[] = [];
