/**
 * The replicated state of the cache: a pure function of the log.
 *
 * ```ts
 * import { CommandType, encodeLogEntry } from '#protocol/commands';
 * import { CacheStateMachine } from '#state';
 *
 * const machine = new CacheStateMachine({ maxBytes: 1_048_576 });
 * const set = { type: CommandType.set, key: Buffer.from('k'), value: Buffer.from('v'), ttlMs: 0, flags: 0 };
 * machine.apply({ data: encodeLogEntry({ stampMs: Date.now(), commands: [set] }) });
 * ```
 *
 * Read next: `state-machine.ts` (log entries, sessions and snapshots), `cache-content.ts` (cache entries), `apply.ts`
 * (the effect of each write), and `overlay/overlay.ts` (the same writes before they enter the log).
 */
export { conditionHolds } from './apply.ts';
export { CacheContent, type ContentCommand, renewalRevisionStep } from './cache-content.ts';
export { changedKeysOf, usedKeysOf } from './changed-keys.ts';
export { type Change, type ChangeKind, type ChangeListener, hidesWrites } from './changes.ts';
export { asValue, maxJsonBytes } from './collections/collection-json.ts';
export { limitRanks, selectedRanks } from './collections/derived-items.ts';
export { fieldTtlMs, withAbsoluteExpiry } from './collections/fields.ts';
export { ranksOf } from './collections/items.ts';
export { estimateMovedItems, maxUnpreparedItems } from './collections/moved-items.ts';
export { Preparations } from './collections/preparations.ts';
export { randomRanks } from './collections/random-ranks.ts';
export { type Sorting, type SortRules, sortableTypes, sortElementsInSteps } from './collections/sorted-elements.ts';
export { damageMessage, describeKey } from './damage.ts';
export { keyCountOf, maxSwappedEntries } from './database-content.ts';
export { Directory, type Identity, readIdentity, writeIdentity } from './directory.ts';
export { type Find, type FindView, foundOf } from './found.ts';
export { librariesIn, replaceLibrariesCommand } from './kept-libraries.ts';
export { nameOf } from './key-name.ts';
export { Overlay, type OverlayPart, type ScannedPage } from './overlay/overlay.ts';
export type { NeedsCheck, UsedKeys } from './overlay/overlay-entries.ts';
export { maxReadBytes, readLimitError, withReadLimit } from './read-limit.ts';
export { isRefused } from './refused.ts';
export { maxUnanswered, SessionTable } from './sessions/session-table.ts';
export { snapshotFileMagic, writeSnapshotFile } from './snapshot-file.ts';
export { type Bounds, CacheStateMachine, type StampListener } from './state-machine.ts';
export { unlessExpired, viewIn } from './unless-expired.ts';
export { isCapacityError, mayGrow } from './whole-transaction.ts';
