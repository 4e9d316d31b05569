import { ArgumentError, show } from '#base';

/** Validates a version, and returns the suffix to append to a name. */
export function versionSuffix(version: number | string | undefined): string {
  if (version === undefined) return '';
  if ((typeof version !== 'number' && typeof version !== 'string') || !/^[\w.-]{1,64}$/.test(String(version)))
    throw new ArgumentError(
      `version must be a number or a string of up to 64 letters, digits, '.', '-' and '_', got ${show(version)}`,
    );
  return `@v${version}`;
}
