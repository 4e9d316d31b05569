import { fromLatin1 } from '#base';
import { parseRedirection } from '#protocol/commands';
import { slotOf } from '#redis';
import { type EngineArguments, EngineError } from './reply.ts';

/** An error that a script has returned. The script has run, so it must not be repeated, whatever the error's code. */
export class ScriptError extends EngineError {}

/** The messages with which Redis and Valkey reject a script before it has written anything. */
const rejections: readonly RegExp[] = [
  /^LOADING \w+ is loading /,
  /^CLUSTERDOWN (The cluster is down|Hash slot not served)/,
  /^MASTERDOWN Link with \w+ is down/,
  /^READONLY (You can't write against a read only|Can not run script with write flag)/,
  /^TRYAGAIN Multiple keys request during rehashing/,
  /^NOREPLICAS Not enough good /,
];

interface Request {
  readonly commands: readonly EngineArguments[];
  readonly key: Uint8Array | undefined;
}

/** Whether a request runs a client's script or function. */
export function isScript({ commands }: Request): boolean {
  const name = commands[0]?.[0];
  // The node's own commands have strings as names.
  return name instanceof Uint8Array && /^(eval|fcall)/i.test(fromLatin1(name));
}

/**
 * Whether an error can have come from a client's script. A script can return any error, and the reply does not say who
 * created it. Only the engine's own wording therefore counts as a rejection, and not just its error code.
 */
export function isScriptsOwnError(request: Request, { message }: EngineError, isCluster: boolean): boolean {
  if (!isScript(request)) return false;
  const { key } = request;
  const redirection = parseRedirection(message);
  if (redirection) return !(isCluster && key && redirection.slot === slotOf(key));
  return !rejections.some((pattern) => pattern.test(message));
}
