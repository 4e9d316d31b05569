import { utf8 } from '#base';
import { type Found, hasTypePrefix, splitTyped } from '#protocol/commands';
import type { Arguments } from '#redis';
import { keywordOf } from '#redis';
import { companionKey, revisionOf } from './names.ts';

/**
 * Parses a media type stored as `<revision> <flags> <content type>`. It is ignored unless its revision matches, because
 * the engine's other clients update only the value.
 */
export function parseStoredType(
  storedType: Uint8Array | null | undefined,
  revision: number,
): Pick<Found, 'flags' | 'contentType'> {
  const [, storedRevision, flags, contentType] =
    /^(\d+) (\d+) (.*)$/s.exec(storedType ? Buffer.from(storedType).toString('latin1') : '') ?? [];
  if (Number(storedRevision) !== revision) return { flags: 0 };
  return { flags: Number(flags), ...(contentType ? { contentType } : {}) };
}

/** Splits a value from its media type, which is stored under a separate key. The type is empty if there is none. */
export function splitMediaType(
  stored: Uint8Array,
  flags: number,
): { readonly value: Uint8Array; readonly type: Uint8Array } {
  const { contentType, value } = hasTypePrefix(flags) ? splitTyped(stored) : { contentType: '', value: stored };
  if (flags === 0) return { value, type: new Uint8Array() };
  return { value, type: Buffer.from(`${revisionOf(value)} ${flags} ${contentType}`, 'latin1') };
}

/** Runs the command in ARGV on KEYS[1] and KEYS[2]. If it succeeds, does the same with their type keys. */
const transferScript = utf8(`
local reply = redis.pcall(ARGV[1], KEYS[1], KEYS[2], unpack(ARGV, 2))
if reply == 0 or (type(reply) == 'table' and reply.err) or KEYS[1] == KEYS[2] then return reply end
if redis.call('EXISTS', KEYS[3]) == 0 then redis.call('DEL', KEYS[4])
elseif string.upper(ARGV[1]) == 'COPY' then redis.call('COPY', KEYS[3], KEYS[4], 'REPLACE')
else redis.call('RENAME', KEYS[3], KEYS[4]) end
return reply
`);

/** Makes RENAME, RENAMENX and COPY transfer the media type too. Only values in database 0 have one. */
export function withTypeTransfer(name: string, args: Arguments, database: number): Arguments {
  if (database !== 0 || (name !== 'rename' && name !== 'renamenx' && name !== 'copy')) return args;
  const options = args.slice(3);
  if (options.some((option) => keywordOf(option) !== 'REPLACE') || options.length > 1) return args;
  const keys = args.slice(1, 3);
  const typeKeys = keys.map((key) => companionKey('type', key));
  return [utf8('EVAL'), transferScript, utf8('4'), ...keys, ...typeKeys, args[0]!, ...options];
}
