/** Client internals exported for this repository's virtual-time simulator. They can change in any version. */

export { watchUpdates } from './calls/watch.ts';
export { findClusterFault } from './cli/health.ts';
export { Client } from './client.ts';
export { AttemptError, cancellationError } from './connection/link.ts';
export type { ServerLink, Servers } from './connection/servers.ts';
export { ClientError, toFailure } from './errors/errors.ts';
export { NearReads } from './near/near-reads.ts';
export type { ClientOptions, NearOptions } from './options/options.ts';
