/** The entry point for the application's thread. It must stay small, because every application loads it. */

export type { BackupStatus } from '../../backup/hooks.ts';
export { embeddedNames } from '../../config/settings/names.ts';
export { repeatedSignalMs } from '../../config/settings/signals.ts';
export { KeyFrequencies } from '../../observe/key-frequencies.ts';
export { fieldsAsText, printable } from '../../observe/log-text.ts';
export type { ServerStatus } from '../../observe/status.ts';
export {
  type ApplicationReport,
  type ApplicationStart,
  SharedIndex,
  type ToApplication,
  type ToNode,
} from '../../replica/lease/application-messages.ts';
export { LeaseView, logTimeMarginMs } from '../../replica/lease/lease-view.ts';
export { SharedNumbers } from '../../replica/lease/shared-numbers.ts';
export { freeUnused, MemoryReturn } from '../../replica/memory-return.ts';
