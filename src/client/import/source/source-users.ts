import { ServerError } from '#protocol';
import { formatKey } from '../../output/format.ts';
import { listOf, textOf } from '../../redis/wire.ts';
import type { Source } from './source.ts';

/** Matches password rules and other ACL rules that do not restrict access. */
const unrestrictiveRulePattern =
  /^(on|nopass|[#>].*|(skip-)?sanitize-payload|~\*|%RW~\*|&\*|all(keys|channels|dbs)|resetchannels)$/;

/**
 * Returns a warning about the source's users who would gain permissions with a dcache token, because tokens apply to
 * all keys. Undefined if there are none.
 */
export async function describeRestrictedUsers(source: Source): Promise<string | undefined> {
  const [reply] = await source.send(source.primaries[0]!, 0, [['ACL', 'LIST']]);
  const tokenNote = 'dcache tokens grant either read-only or read-write access to all keys';
  const version = source.info.get('redis_version') ?? '';
  if (reply instanceof ServerError) {
    const hasUsers = Number.parseInt(version, 10) >= 6;
    return hasUsers ? `the source rejected ACL LIST, so its users' permissions are unknown. ${tokenNote}` : undefined;
  }
  // Each line is `user NAME RULE...`.
  const users = listOf(reply).map((line) => textOf(line).split(' ').slice(1));
  const names = users.flatMap(([name, ...rules]) =>
    isRestricted(rules, version) ? [formatKey(Buffer.from(name!, 'latin1'), /* isForDisplay */ true)] : [],
  );
  if (names.length === 0) return undefined;
  return `these source users are restricted to certain keys, channels or commands: ${names.join(', ')}. ${tokenNote}`;
}

/** Whether these ACL rules describe an enabled user that cannot access every key, channel and command. */
function isRestricted(rules: readonly string[], version: string): boolean {
  if (!rules.includes('on')) return false;
  // Channel rules exist since Redis 6.2.
  const hasAllChannels = version.startsWith('6.0.') || rules.includes('&*');
  const hasAllKeysAndChannels = rules.some((rule) => /^(%RW)?~\*$/.test(rule)) && hasAllChannels;
  return !hasAllKeysAndChannels || rules.filter((rule) => !unrestrictiveRulePattern.test(rule)).join(' ') !== '+@all';
}
