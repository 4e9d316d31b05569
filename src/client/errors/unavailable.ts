import type { ServerInfo } from '#protocol';
import { ClientError, type Failure } from './errors.ts';

/** Builds the error for a client that has never reached a server: the address is wrong, or no server is running. */
export function noServerError(
  addresses: readonly string[],
  connectFailures: readonly Failure[],
  lastFailure: Failure,
): ClientError {
  // Prefer an error that persists until the configuration is changed.
  const mostUseful = connectFailures.find((failure) => failure.fault?.isPermanent) ?? lastFailure;
  const { error, fault } = mostUseful;
  if (fault?.isPermanent && addresses.length === 1) return error;
  const reason = addresses.length === 1 && fault ? `it ${fault.text}` : error.message;
  const message = `cannot reach any server at ${addresses.join(', ')} (${reason})`;
  return new ClientError('unavailable', message, { cause: error, reason: error.reason });
}

/** Builds the error for a call that failed because the cluster has no leader. */
export function noLeaderError(
  addresses: readonly string[],
  servers: readonly ServerInfo[],
  cause?: ClientError,
): ClientError {
  const voters = servers.filter((server) => server.voteStatus === 'Voter').map((server) => server.id);
  // A node without a cluster has no voters, and its own message explains what to do.
  if (voters.length === 0 && cause?.reason === 'no-leader') return cause;
  const voterList = voters.length > 0 ? ` (${voters.join(', ')})` : '';
  return new ClientError(
    'unavailable',
    `${addresses.join(', ')}: the cluster has no leader; a majority of its voters${voterList} must be running and able to reach each other. Nothing was changed`,
    { cause, reason: 'no-leader' },
  );
}
