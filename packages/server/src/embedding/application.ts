/** The entry point for the application's thread. It must stay small, because every application loads it. */

export type { BackupStatus } from '../backup/hooks.js';
export { freeUnused, MemoryReturn } from '../group/memory-return.js';
export {
  type ApplicationReport,
  type ApplicationStart,
  SharedIndex,
  type ToApplication,
  type ToNode,
} from '../lease/application-messages.js';
export { LeaseView, logTimeMarginMs } from '../lease/lease-view.js';
export { SharedNumbers } from '../lease/shared-numbers.js';
export { KeyFrequencies } from '../observe/key-frequencies.js';
export { fieldsAsText, printable } from '../observe/log-text.js';
export type { ServerStatus } from '../observe/status.js';
export { embeddedNames } from '../settings/names.js';
export { repeatedSignalMs } from '../settings/signals.js';
