/** Rules for failing the rest of a pipeline after one of its commands finds the cluster unavailable. */

import { DcacheError } from '#protocol/commands';
import type { RespServer } from '../command/command.ts';
import { isUnavailable } from '../syntax/errors.ts';
import { isMarkedForLeader } from './publishing.ts';
import type { Step } from './step.ts';

/**
 * The error for the commands that follow a failed command in a pipeline. They are not run, because a write would
 * overtake the failed command, and a read would wait for a leader again.
 */
export const pipelineFailedError = (): DcacheError =>
  new DcacheError(
    'no-leader',
    'this command was not run because the cluster was unavailable for an earlier command in the pipeline; send both again',
  );

/** Whether a step can change entries, or publishes through the leader. */
export function mayWrite({ command, members, kind, args }: Step): boolean {
  if (kind === 'message' || isMarkedForLeader(command, args)) return true;
  // A transaction on an engine has no members.
  if (kind === 'engine' && command.name === 'exec') return true;
  return members?.some(mayWrite) ?? (command.kind === 'write' || command.kind === 'change');
}

/** Whether a read would have to wait for a leader now. */
export function mustWaitForLeader(server: RespServer): boolean {
  try {
    return server.hasCache && server.cache.tasks?.leader === 'none' && !server.cache.findNow();
  } catch {
    // The read will fail with this error immediately, without waiting.
    return false;
  }
}

/**
 * Whether the rest of a step's pipeline must fail. That is so if the step found the cluster unavailable, and either may
 * write or is a read while there is still no leader.
 */
export function failsPipeline(step: Step): boolean {
  const { error, owner } = step;
  // A lost shard of an engine fails only the commands for its own keys.
  if (step.kind !== 'alone' && owner.client.server.engine?.isCluster) return false;
  return error !== undefined && isUnavailable(error) && (mayWrite(step) || mustWaitForLeader(owner.client.server));
}
