import { type Found, hasTypePrefix, splitTyped } from '@dcache/protocol/commands';
import { revisionOf } from './names.js';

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
