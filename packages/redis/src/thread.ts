/** The parts that an I/O thread uses. They do not load the other commands. */
export type { Arguments, Entries, ReadCommand, RespCommand, WriteCommand } from './command/command.js';
export { maxAheadBytes, UnreadReplies } from './connection/unread-replies.js';
export { maxNow } from './execution/reads.js';
export { singleWrite } from './execution/single-write.js';
export { Accounting } from './shared/accounting.js';
export { beginsWithGet, GetFastPath } from './shared/get-fast-path.js';
export { textOf } from './syntax/arguments.js';
export { isUnavailable, toError } from './syntax/errors.js';
export { keysIn } from './syntax/key-places.js';
export { requestReader } from './syntax/sizes.js';
export { hasArity } from './syntax/subcommands.js';
export { keyCommands } from './types/keys.js';
export { stringCommands } from './types/strings.js';
