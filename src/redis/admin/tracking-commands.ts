import { ok, RespError, RespMap, type RespReply, RespSet } from '#protocol/commands';
import { nameOf } from '#state';
import type { Arguments, RespClient } from '../command/command.ts';
import { mayRedirect, type TrackingOptions } from '../shared/tracking.ts';
import { keywordOf, parseCount, syntaxError } from '../syntax/arguments.ts';

/** Maximum number of prefixes per client. Each has to be checked against all the others. */
const maxPrefixes = 1_000;
const maxPrefixesBytes = 131_072;

interface TrackingArguments {
  /** The options without a value, in uppercase. */
  readonly flags: ReadonlySet<string>;
  readonly prefixes: string[];
  /** The ID of the client that receives the invalidations, or 0 for this client. */
  readonly redirect: number;
}

/** Parses the options after `ON` or `OFF`, and checks that the client may use the redirect target. */
function parseTrackingArguments(args: Arguments, client: RespClient): TrackingArguments {
  const flags = new Set<string>();
  const prefixes: string[] = [];
  let redirect = 0;
  for (let at = 3; at < args.length; at++) {
    const option = keywordOf(args[at]);
    if (option === 'REDIRECT' && at + 1 < args.length) {
      redirect = parseCount(args[++at]);
      const target = client.server.clients.get(redirect);
      if (!target) throw new RespError('ERR The client ID you want redirect to does not exist');
      if (!mayRedirect(client, target))
        throw new RespError(
          'NOPERM without role=admin, the redirect target must use the same token and subscribe to __redis__:invalidate',
        );
    } else if (option === 'PREFIX' && at + 1 < args.length) prefixes.push(nameOf(args[++at]!));
    else if (['BCAST', 'OPTIN', 'OPTOUT', 'NOLOOP'].includes(option)) flags.add(option);
    else throw syntaxError();
  }
  return { flags, prefixes, redirect };
}

/** `CLIENT TRACKING ON|OFF [REDIRECT id] [PREFIX prefix ...] [BCAST] [OPTIN] [OPTOUT] [NOLOOP]` */
export function setTracking(args: Arguments, client: RespClient): RespReply {
  const { tracking, server } = client;
  const { flags, prefixes, redirect } = parseTrackingArguments(args, client);
  if (keywordOf(args[2]) === 'OFF') {
    server.tracking.stop(client);
    return ok;
  }
  if (keywordOf(args[2]) !== 'ON') throw syntaxError();
  if (server.engine) throw new RespError('ERR CLIENT TRACKING is not supported with --engine');
  const isBroadcast = flags.has('BCAST');
  let reads: TrackingOptions['reads'] = 'all';
  if (flags.has('OPTIN')) reads = 'optin';
  else if (flags.has('OPTOUT')) reads = 'optout';
  if (prefixes.length > 0 && !isBroadcast) throw new RespError('ERR PREFIX option requires BCAST mode to be enabled');
  if (tracking && tracking.isBroadcast !== isBroadcast)
    throw new RespError(
      "ERR You can't switch BCAST mode on/off before disabling tracking for this client, and then re-enabling it with a different mode.",
    );
  if (isBroadcast && reads !== 'all') throw new RespError('ERR OPTIN and OPTOUT are not compatible with BCAST');
  if (flags.has('OPTIN') && flags.has('OPTOUT'))
    throw new RespError("ERR You can't specify both OPTIN mode and OPTOUT mode");
  if (tracking && reads !== 'all' && tracking.reads !== 'all' && tracking.reads !== reads)
    throw new RespError(
      "ERR You can't switch OPTIN/OPTOUT mode before disabling tracking for this client, and then re-enabling it with a different mode.",
    );
  const existingPrefixes = tracking?.prefixes ?? [];
  // The empty prefix matches all keys.
  if (isBroadcast && prefixes.length === 0) prefixes.push('');
  checkPrefixes(prefixes, existingPrefixes);
  const options: TrackingOptions = {
    isBroadcast,
    isNoLoop: flags.has('NOLOOP'),
    reads,
    redirect,
    prefixes: [...new Set([...existingPrefixes, ...prefixes])].sort(),
  };
  server.tracking.start(client, options);
  return ok;
}

function checkPrefixes(prefixes: readonly string[], existingPrefixes: readonly string[]): void {
  if (prefixes.length + existingPrefixes.length > maxPrefixes)
    throw new RespError(`ERR a client can track at most ${maxPrefixes} prefixes`);
  if ([...existingPrefixes, ...prefixes].reduce((bytes, prefix) => bytes + prefix.length, 0) > maxPrefixesBytes)
    throw new RespError(`ERR a client's tracking prefixes must total at most ${maxPrefixesBytes} bytes`);
  const overlap = (a: string, b: string): boolean => a.startsWith(b) || b.startsWith(a);
  const throwOverlap = (prefix: string, what: string, other: string): never => {
    throw new RespError(
      `ERR Prefix '${prefix}' overlaps with ${what} prefix '${other}'. Prefixes for a single client must not overlap.`,
    );
  };
  for (const [at, prefix] of prefixes.entries()) {
    const existing = existingPrefixes.find((candidate) => candidate !== prefix && overlap(candidate, prefix));
    if (existing !== undefined) throwOverlap(prefix, 'an existing', existing);
    const other = prefixes.slice(at + 1).find((candidate) => overlap(candidate, prefix));
    if (other !== undefined) throwOverlap(prefix, 'another provided', other);
  }
}

/** `CLIENT CACHING YES|NO` */
export function setCaching(args: Arguments, { tracking }: RespClient): RespReply {
  if (!tracking)
    throw new RespError(
      'ERR CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or OPTOUT mode enabled',
    );
  const choice = keywordOf(args[2]);
  if (choice !== 'YES' && choice !== 'NO') throw syntaxError();
  const mode = choice === 'YES' ? 'optin' : 'optout';
  if (tracking.reads !== mode)
    throw new RespError(
      `ERR CLIENT CACHING ${choice} is only valid when tracking is enabled in ${mode.toUpperCase()} mode.`,
    );
  tracking.caching = choice === 'YES' ? 'yes' : 'no';
  return ok;
}

/** `CLIENT TRACKINGINFO`. As in Redis, `redirect` is 0 without a redirect, and -1 if tracking is off. */
export function trackingInfo({ tracking, server }: RespClient): RespReply {
  const isRedirectBroken = tracking && tracking.redirect !== 0 && !server.clients.has(tracking.redirect);
  const flags = tracking
    ? [
        'on',
        ...(tracking.isBroadcast ? ['bcast'] : []),
        ...(tracking.reads === 'all' ? [] : [tracking.reads]),
        ...(tracking.caching ? [`caching-${tracking.caching}`] : []),
        ...(tracking.isNoLoop ? ['noloop'] : []),
        ...(isRedirectBroken ? ['broken_redirect'] : []),
      ]
    : ['off'];
  return new RespMap([
    ['flags', new RespSet(flags)],
    ['redirect', tracking?.redirect ?? -1],
    ['prefixes', tracking?.prefixes.map((prefix) => Buffer.from(prefix, 'latin1')) ?? []],
  ]);
}
