/**
 * The replicated state of the cache: a pure function of the log.
 *
 * ```ts
 * import { CommandType, encodeLogEntry } from '@dcache/protocol/commands';
 * import { CacheStateMachine } from '@dcache/state';
 *
 * const machine = new CacheStateMachine({ maxBytes: 1_048_576 });
 * const set = { type: CommandType.set, key: Buffer.from('k'), value: Buffer.from('v'), ttlMs: 0, flags: 0 };
 * machine.apply({ data: encodeLogEntry({ stampMs: Date.now(), commands: [set] }) });
 * ```
 *
 * Read next: `state-machine.ts` (log entries, sessions and snapshots), `cache-content.ts` (cache entries), `apply.ts`
 * (the effect of each write), and `overlay/overlay.ts` (the same writes before they enter the log).
 */
export { conditionHolds } from './apply.js';
export { CacheContent, type ContentCommand, renewalRevisionStep } from './cache-content.js';
export { changedKeysOf, usedKeysOf } from './changed-keys.js';
export { type Change, type ChangeKind, type ChangeListener, hidesWrites } from './changes.js';
export { asValue, maxJsonBytes } from './collections/collection-json.js';
export { limitRanks, selectedRanks } from './collections/derived-items.js';
export { fieldTtlMs, withAbsoluteExpiry } from './collections/fields.js';
export { ranksOf } from './collections/items.js';
export { estimateMovedItems, maxUnpreparedItems } from './collections/moved-items.js';
export { Preparations } from './collections/preparations.js';
export { randomRanks } from './collections/random-ranks.js';
export { type Sorting, type SortRules, sortableTypes, sortElementsInSteps } from './collections/sorted-elements.js';
export { damageMessage, describeKey } from './damage.js';
export { keyCountOf, maxSwappedEntries } from './database-content.js';
export { Directory, type Identity, readIdentity, writeIdentity } from './directory.js';
export { type Find, type FindView, foundOf } from './found.js';
export { librariesIn, replaceLibrariesCommand } from './kept-libraries.js';
export { nameOf } from './key-name.js';
export { Overlay, type ScannedPage } from './overlay/overlay.js';
export type { NeedsCheck, UsedKeys } from './overlay/overlay-entries.js';
export { maxReadBytes, readLimitError, withReadLimit } from './read-limit.js';
export { isRefused } from './refused.js';
export { maxUnanswered, SessionTable } from './sessions/session-table.js';
export { snapshotFileMagic, writeSnapshotFile } from './snapshot-file.js';
export { type Bounds, CacheStateMachine, type StampListener } from './state-machine.js';
export { unlessExpired, viewIn } from './unless-expired.js';
export { isCapacityError, mayGrow } from './whole-transaction.js';
