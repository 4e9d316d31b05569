import { parseSize, settingName } from '#base';
import { parseDuration } from '#protocol/commands';
import type { Setting } from './table.ts';

/** A setting's unparsed value. It can be an array, because a list setting may be given more than once. */
export type RawValue = string | readonly string[];

/** Parses a setting's value. Ignores surrounding spaces, which come from files, quoting and lists. */
export function parseSetting(setting: Setting, rawValue: RawValue): unknown {
  const { name, kind } = setting;
  if (kind === 'list')
    return [rawValue].flat().flatMap((part) =>
      part
        .split(',')
        .map((item) => item.trim())
        .filter((item) => item !== ''),
    );
  if (typeof rawValue !== 'string')
    throw new TypeError(`${settingName(name)} must have exactly one value, got ${rawValue.length}`);
  const text = rawValue.trim();
  switch (kind) {
    case 'boolean':
      return parseBoolean(text, name);
    case 'count':
      // Up to 15 digits always fit in a safe integer. A zero fraction, as in `3.0`, is allowed.
      if (!/^\d{1,15}(?:\.0+)?$/.test(text))
        throw new TypeError(`${settingName(name)} must be a whole number, got ${JSON.stringify(text)}`);
      return Number(text);
    case 'bytes':
      return parseBytes(text, name);
    case 'duration':
      return parseDurationOption(text, name);
    case 'text':
      return setting.choices ? parseChoice(text, name, setting.choices) : text;
  }
}

function parseChoice(text: string, name: string, choices: readonly string[]): string {
  const lowercaseText = text.toLowerCase();
  // Accept Redis's name for this eviction policy.
  const choice = lowercaseText === 'noeviction' ? 'none' : lowercaseText;
  if (choices.includes(choice)) return choice;
  throw new TypeError(`${settingName(name)} must be one of ${choices.join(', ')}, got ${JSON.stringify(text)}`);
}

/** Parses a boolean as Go's flag package does, and also accepts yes and no. Returns undefined for any other text. */
export function booleanOf(text: string): boolean | undefined {
  if (/^(true|t|1|yes)$/i.test(text)) return true;
  return /^(false|f|0|no)$/i.test(text) ? false : undefined;
}

/** Like `booleanOf`, but throws a `TypeError` that mentions the flag `name` if the text is invalid. */
export function parseBoolean(text: string, name: string): boolean {
  const value = booleanOf(text);
  if (value === undefined)
    throw new TypeError(`${settingName(name)} must be true or false, got ${JSON.stringify(text)}`);
  return value;
}

/** Parses a size such as `64mb` to bytes. If it is invalid, throws a `TypeError` that mentions the flag `name`. */
export function parseBytes(text: string, name: string): number {
  const bytes = parseSize(text);
  if (bytes === undefined)
    throw new TypeError(
      `${settingName(name)} must be a size, such as 1048576, 64mb or 2gb, got ${JSON.stringify(text)}`,
    );
  return bytes;
}

/** Parses a duration such as `30s` to milliseconds. */
export function parseDurationOption(text: string, name: string): number {
  try {
    return parseDuration(text, settingName(name));
  } catch (error) {
    throw new TypeError((error as Error).message);
  }
}

/** Returns the value if it is within the setting's range or choices, and otherwise throws a `TypeError`. */
export function validateValue({ name, range, choices }: Setting, value: unknown): unknown {
  if (choices && !choices.includes(value as string))
    throw new TypeError(`${settingName(name)} must be one of ${choices.join(', ')}, got ${value}`);
  if (!range) return value;
  const [min, max] = range;
  if (Number.isSafeInteger(value) && Number(value) >= min && Number(value) <= max) return value;
  throw new TypeError(`${settingName(name)} must be an integer from ${min} to ${max}, got ${value}`);
}
