import { existsSync } from 'node:fs';
import { homedir, hostname } from 'node:os';
import { fileURLToPath } from 'node:url';
import { tokenMistake } from '#base';
import type { EffectiveSetting } from './effective.ts';
import { variableName } from './environment.ts';
import { interpolate, type Variables } from './interpolation.ts';
import { readNameFile } from './stored-name.ts';

/** Matches a real placeholder. A random secret may contain `${`, but is very unlikely to match these forms. */
const placeholderInSecret = /(^|\s)\$\{|\$\{(\w+(\}|:?[-?+])|[A-Z_]{3})/;

/** The context for expanding one setting. `warn` and `invalid` prepend the setting's name and source. */
interface Expansion extends EffectiveSetting {
  readonly variables: Variables;
  /** Whether the value is in single quotes in a dotenv file. */
  readonly isQuoted: boolean;
  readonly warn: (text: string) => void;
  readonly invalid: (text: string) => TypeError;
}

/**
 * Expands placeholders in values from files, and a leading `~/` in any path, because no shell has done so. Throws a
 * `TypeError` if a placeholder remains, or if the expansion would abandon a path or password that is in use.
 */
export function expandPlaceholders(
  effective: readonly EffectiveSetting[],
  variables: Variables,
): { readonly effective: readonly EffectiveSetting[]; readonly warnings: readonly string[] } {
  const warnings: string[] = [];
  const expand = (value: EffectiveSetting, expandOne: typeof expandText): EffectiveSetting => {
    const { setting, written, source, place } = value;
    if (written === undefined || source === 'default') return value;
    const variable = variableOf(value);
    const label = `${setting.name === variable ? variable : `--${setting.name}`} (${place})`;
    // Shells set HOSTNAME without exporting it. A setting cannot refer to its own entry in the file.
    const { [variable]: _, ...file }: Record<string, string> = { HOSTNAME: hostname(), ...variables.file };
    const expansion: Expansion = {
      ...value,
      variables: { ...variables, file },
      isQuoted: variables.quoted?.has(variable) === true,
      warn: (text) => warnings.push(`${label} ${text}`),
      invalid: (text) => new TypeError(`${label} ${text}`),
    };
    const replace = (template: string): string => {
      const text = expandOne(template, expansion);
      if (source === 'file' && text.includes('\ufffd'))
        throw expansion.invalid('is not valid UTF-8; save the file as UTF-8');
      return text;
    };
    return { ...value, written: typeof written === 'string' ? replace(written) : written.map(replace) };
  };
  const expanded = effective.map((value) => (value.setting.isSecret ? value : expand(value, expandText)));
  const dataDir = expanded.findLast((value) => variableOf(value) === 'DCACHE_DATA_DIR')?.written;
  const { name, placeholders } = dataDir ? readNameFile(String(dataDir)) : {};
  const isOldDirectory = name !== undefined && placeholders === undefined;
  const secret: typeof expandText = (text, expansion) => expandSecret(text, expansion, isOldDirectory);
  return { effective: expanded.map((value) => (value.setting.isSecret ? expand(value, secret) : value)), warnings };
}

/** Returns a setting's environment variable. Some settings are already named after their variable. */
function variableOf({ setting: { name } }: EffectiveSetting): string {
  return /^DCACHE_/i.test(name) ? name : variableName(name);
}

/** Expands a value that is not a secret. */
function expandText(template: string, expansion: Expansion): string {
  const { setting, source, isQuoted, warn, invalid } = expansion;
  // A setting's `placeholder` is the label of its value in the help, such as `<file>`.
  const isPath = setting.placeholder === 'file' || setting.placeholder === 'directory';
  const isInUse = (location: string): boolean => (isPath || setting.placeholder === 'url') && exists(location);
  const withHome = (path: string): string => (isPath ? path.replace(/^~(?=$|[/\\])/, () => homedir()) : path);
  const { text, missing } = substitute(template, expansion, /* needsBraces */ isQuoted);
  const result = withHome(text);
  if ((missing[0] || text.includes('${')) && !isInUse(result))
    throw invalid(cannotExpand(missing[0] && `the variable ${missing[0]} is not set`, expansion));
  const otherPath = [template, withHome(substituteOnce(template, expansion))].find(isInUse);
  if (otherPath !== undefined && otherPath !== result)
    throw invalid(`expands to ${result}, but the literal path ${otherPath} exists and may be in use; move it first`);
  if (source !== 'file' && /\$[A-Z_]{2}/.test(text)) warn(`is used literally: ${onlyInFiles}`);
  return result;
}

/**
 * Expands a secret, and never includes its text in a warning or error. Variables need braces, because a random secret
 * may contain `$`.
 */
function expandSecret(template: string, expansion: Expansion, isOldDirectory: boolean): string {
  const { source, isQuoted, warn, invalid } = expansion;
  // A value that consists only of `$NAME` is not a random secret.
  const braced = source === 'file' && !isQuoted ? template.replace(/^\$([A-Z_][A-Z\d_]*)$/, '$${$1}') : template;
  const { text, missing } = substitute(braced, expansion, /* needsBraces */ true);
  if (missing[0] || placeholderInSecret.test(text))
    throw invalid(cannotExpand(missing[0] && 'a variable in it is not set', expansion));
  const isOldPassword = isOldDirectory && /_(SECRET|METRICS_TOKEN|SERF_RPC_AUTH)$/.test(variableOf(expansion));
  if ((isOldPassword || text.includes('${')) && text !== substituteOnce(template, expansion))
    throw invalid(
      `has a placeholder that an earlier version may have used literally, as a password that is easy to guess; set a new secret in the environment, or refer to it as \${NAME}`,
    );
  // A random secret can have a quote at one end. Only in a file is that more likely to be a syntax error.
  const checksQuotes = source === 'file' || /^["'`].*["'`]$/s.test(text.trim());
  for (const word of text.split(/\s+/)) {
    const mistake = tokenMistake(checksQuotes ? word : word.replace(/["'`]/g, 'x'), 'secret');
    if (mistake) throw invalid(mistake);
  }
  if (source === 'file' && !isQuoted && /\$[$a-z_]/i.test(braced))
    warn(`treats $ without braces literally; write a variable as \${NAME}`);
  return text;
}

/** Interpolates a value if it comes from a file. Rejects empty variables, which would turn the setting off. */
function substitute(template: string, { source, variables, invalid }: Expansion, needsBraces: boolean) {
  if (source !== 'file') return { text: template, missing: [] };
  const result = interpolate(template, variables, needsBraces);
  if (result.text.trim() === '' && /^(\$\{\w+\??\}|\$\w+)+$/.test(template))
    throw invalid(
      `refers to a variable without a value; set the variable, or write \${NAME:-} if the setting may be empty`,
    );
  return result;
}

/**
 * Replaces only `${NAME}` and `${NAME:-default}`, without nesting. A data directory of version 0.7.0 may depend on this
 * result, so it is compared with the real one, but never used.
 */
function substituteOnce(template: string, { source, variables: { environment, file } }: Expansion): string {
  if (source !== 'file') return template;
  return template.replace(/\$\{(\w+)(?::-([^${}]*))?\}/g, (placeholder, name: string, byDefault?: string) => {
    const value = environment[name] ?? file?.[name];
    return value || (byDefault ?? value ?? placeholder);
  });
}

const onlyInFiles = 'variables are expanded only in configuration files';

function cannotExpand(reason: string | undefined, { source }: Expansion): string {
  const advice = source === 'file' ? 'check its syntax, and the values of its variables' : onlyInFiles;
  return `has a placeholder that cannot be expanded: ${reason ?? advice}`;
}

/** Whether a path or `file:` URL exists. False if the URL is invalid. */
function exists(location: string): boolean {
  try {
    return existsSync(/^file:/i.test(location) ? fileURLToPath(location) : location);
  } catch {
    return false;
  }
}
