import { ArgumentError } from './argument-error.ts';
import { withoutSecrets } from './secret-text.ts';

/** The names of all members of an interface. The compiler checks that none is missing. */
export type Known<T> = Readonly<Record<keyof T, true>>;

const shownCharacters = 80;
/** How much of a string is searched for credentials. */
const scannedCharacters = 1_024;

/** Formats a value as a short, single-line string for an error message. Never throws. */
export function show(value: unknown): string {
  switch (typeof value) {
    case 'string': {
      // Remove credentials before truncating, which could make them unrecognizable.
      const text = withoutSecrets(value.slice(0, scannedCharacters));
      const quoted = JSON.stringify(text.length > shownCharacters ? `${text.slice(0, shownCharacters)}…` : text);
      // Escape bidirectional control characters, which would change the direction of the rest of the message.
      return quoted.replace(
        /\p{Bidi_Control}/gu,
        (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`,
      );
    }
    case 'function':
      return 'a function';
    case 'object':
      if (value === null) return 'null';
      return Array.isArray(value) ? `an array of length ${value.length}` : 'an object';
    default:
      return String(value);
  }
}

/**
 * Throws an `ArgumentError` unless `options` is an object whose names are all in `allowedOptions`, so that a typo cannot
 * go unnoticed. `subject` identifies the call in the message, such as `set` or `new Client`. `aliases` maps names from
 * other libraries to this library's names.
 */
export function checkKnownOptions(
  options: unknown,
  allowedOptions: Readonly<Record<string, true>>,
  subject: string,
  aliases?: Readonly<Record<string, string>>,
): void {
  // Arrays, Maps and promises may have no enumerable properties, so they would count as an empty object.
  const tag = Object.prototype.toString.call(options);
  if (tag !== '[object Object]' && tag !== '[object Module]') {
    const isInstance = typeof options === 'object' && options !== null && !Array.isArray(options);
    const actual = isInstance ? `a ${tag.slice('[object '.length, -1)}` : show(options);
    throw new ArgumentError(`options for ${subject} must be an object, got ${actual}`);
  }
  for (const name in options as object) {
    if (Object.hasOwn(allowedOptions, name)) continue;
    const names = Object.keys(allowedOptions);
    throw new ArgumentError(
      `${subject} has no option ${show(name)}; valid options are ${names.join(', ')}; ${adviceFor(aliases?.[name] ?? name, names)}`,
    );
  }
}

/** Suggests the valid name that differs only in case, separators or a unit suffix. */
function adviceFor(name: unknown, validNames: readonly string[]): string {
  const wanted = String(name).replace(/[-_]/g, '').toLowerCase();
  const suggestion = validNames.find((valid) => [wanted, `${wanted}ms`].includes(valid.toLowerCase()));
  if (suggestion === undefined) return 'correct or remove it';
  return `did you mean ${suggestion}${suggestion.endsWith('Ms') ? ', in milliseconds' : ''}?`;
}
