/** Client internals exported for this repository's virtual-time simulator. They can change in any version. */

export { watchUpdates } from './calls/watch.js';
export { findClusterFault } from './cli/health.js';
export { Client } from './client.js';
export { AttemptError, cancellationError } from './connection/link.js';
export type { ServerLink, Servers } from './connection/servers.js';
export { ClientError, toFailure } from './errors/errors.js';
export { NearReads } from './near/near-reads.js';
export type { ClientOptions, NearOptions } from './options/options.js';
