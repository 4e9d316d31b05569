/** The entry point for the application's thread. It must stay small, because every application loads it. */

export type { BackupStatus } from '../backup/hooks.ts';
export { freeUnused, MemoryReturn } from '../group/memory-return.ts';
export {
  type ApplicationReport,
  type ApplicationStart,
  SharedIndex,
  type ToApplication,
  type ToNode,
} from '../lease/application-messages.ts';
export { LeaseView, logTimeMarginMs } from '../lease/lease-view.ts';
export { SharedNumbers } from '../lease/shared-numbers.ts';
export { KeyFrequencies } from '../observe/key-frequencies.ts';
export { fieldsAsText, printable } from '../observe/log-text.ts';
export type { ServerStatus } from '../observe/status.ts';
export { embeddedNames } from '../settings/names.ts';
export { repeatedSignalMs } from '../settings/signals.ts';
