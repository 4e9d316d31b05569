import { existsSync } from 'node:fs';
import { homedir, hostname } from 'node:os';
import { fileURLToPath } from 'node:url';
import type { EffectiveSetting } from './effective.ts';
import { variableName } from './environment.ts';
import { interpolate, interpolateLegacy, type Variables } from './interpolation.ts';
import { readNameFile } from './stored-name.ts';

/**
 * The variables that hold passwords. Any text of at least `minPasswordLength` characters is valid for them, so an
 * existing deployment may be using an unexpanded placeholder as its password.
 */
const passwordVariables = ['DCACHE_SECRET', 'DCACHE_METRICS_TOKEN', 'DCACHE_SERF_RPC_AUTH'];
const minPasswordLength = 16;
/** Matches a real placeholder. A random secret may contain `${`, but is very unlikely to match these forms. */
const placeholderInSecret = /^\$\{|\$\{(\w+(\}|:?[-?+])|[A-Z_]{3})/;

/** Evidence that an existing deployment may depend on how earlier versions interpreted a value. */
interface Deployment {
  /**
   * `earlier` if version 0.7.0 or older created the data directory, or `unknown` if the deployment has a backup or
   * other members, whose age cannot be determined. Otherwise, `new`.
   */
  readonly age: 'new' | 'earlier' | 'unknown';
  /** The node name stored in the data directory, if any. */
  readonly nodeName?: unknown;
  /** Whether only the peers have the data, so that a rolling update to a different secret would lose it. */
  readonly dependsOnPeers?: boolean;
}

/** The context for expanding one setting. `warn` and `createError` prepend the setting's name and source. */
interface Expansion {
  readonly value: EffectiveSetting;
  /** The name of the setting's environment variable. */
  readonly variable: string;
  readonly variables: Variables;
  readonly deployment: Deployment;
  readonly warn: (text: string) => void;
  readonly createError: (text: string) => TypeError;
}

/**
 * Expands placeholders in values from files, and a leading `~/` in any path, because no shell has done so. A path, node
 * name or password that is already in use keeps its previous meaning, with a warning. Throws a `TypeError` if an
 * unexpanded placeholder would become a new path or secret, or if an unset variable would disable a setting.
 */
export function expandPlaceholders(
  effective: readonly EffectiveSetting[],
  suppliedVariables: Variables,
): { readonly effective: readonly EffectiveSetting[]; readonly warnings: readonly string[] } {
  // Shells set HOSTNAME without exporting it.
  const variables = { ...suppliedVariables, file: { HOSTNAME: hostname(), ...suppliedVariables.file } };
  const expand = (value: EffectiveSetting, deployment: Deployment, warnings: string[]): EffectiveSetting => {
    const { setting, written: rawValue, source, place } = value;
    if (rawValue === undefined || source === 'default') return value;
    const variable = variableOf(value);
    const label = `${setting.name === variable ? variable : `--${setting.name}`} (${place})`;
    const expansion: Expansion = {
      value,
      variable,
      variables,
      deployment,
      warn: (text) => warnings.push(`${label} ${text}`),
      createError: (text) => new TypeError(`${label} ${text}`),
    };
    const replace = (text: string): string => (setting.isSecret ? expandSecret : expandText)(text, expansion);
    return { ...value, written: typeof rawValue === 'string' ? replace(rawValue) : rawValue.map(replace) };
  };
  // Detection needs some settings, so expand those provisionally and discard their warnings.
  const deployment = detectDeployment((name) => {
    const value = effective.findLast((candidate) => variableOf(candidate) === variableName(name));
    return String((value && expand(value, { age: 'unknown' }, []).written) ?? '');
  });
  const warnings: string[] = [];
  return { effective: effective.map((value) => expand(value, deployment, warnings)), warnings };
}

/** Returns a setting's environment variable. Some settings are already named after their variable. */
function variableOf({ setting: { name } }: EffectiveSetting): string {
  return /^DCACHE_/i.test(name) ? name : variableName(name);
}

/** Inspects the data directory, the backup location and the peer settings. `read` returns a setting's value. */
function detectDeployment(read: (setting: string) => string): Deployment {
  const dataDir = read('data-dir');
  const { name: nodeName, placeholders } = dataDir ? readNameFile(dataDir) : {};
  // Only versions after 0.7.0 write the `placeholders` field.
  if (nodeName !== undefined && placeholders === undefined) return { age: 'earlier', nodeName };
  const backup = read('backup');
  const hasBackup = /^file:/i.test(backup) ? exists(backup) : backup !== '';
  return {
    age: hasBackup || ['join', 'peers', 'listen', 'engine'].some(read) ? 'unknown' : 'new',
    nodeName,
    dependsOnPeers: !dataDir && !hasBackup && read('peers') !== '',
  };
}

/** Expands a value that is not a secret. Keeps the literal text if an existing path or node name depends on it. */
function expandText(rawValue: string, expansion: Expansion): string {
  const { value, variable, variables, deployment, warn, createError } = expansion;
  // A setting's `placeholder` is the label of its value in the help, such as `<file>`.
  const valueKind = value.setting.placeholder;
  const isPath = valueKind === 'file' || valueKind === 'directory';
  const isLocation = isPath || valueKind === 'url';
  const isQuoted = variables.quoted?.has(variable) === true;
  const withHome = (path: string): string => (isPath ? path.replace(/^~(?=$|[/\\])/, () => homedir()) : path);
  const { text, legacyText, missing } = expandBothWays(rawValue, expansion, { needsBraces: isQuoted });
  const result = withHome(text);
  let fault: string | undefined;
  if (missing[0]) fault = `the variable ${missing[0].name} is not set`;
  else if (text.includes('${')) fault = expansionAdvice(value);

  // Check whether the literal text, or its expansion by version 0.7.0, names an existing path or the stored node name.
  // If so, keep that value, because a different one would abandon the data or identity.
  const valueInUse = [rawValue, withHome(legacyText)].find((candidate) =>
    isLocation ? exists(candidate) : variable === 'DCACHE_ID' && candidate === deployment.nodeName,
  );
  if (valueInUse !== undefined && (valueInUse !== result || fault)) {
    const reason = isLocation ? 'this path exists' : 'the data directory belongs to a node with this name';
    const remedy = isLocation ? `move it to ${result}` : 'remove the setting';
    warn(`keeps the value ${valueInUse}, because ${reason}; ${fault || remedy}`);
    return valueInUse;
  }
  if (fault && (isLocation || missing.some(({ isRequired }) => isRequired)))
    throw createError(`has a placeholder that cannot be expanded: ${fault}`);
  if (fault) warn(`is used literally: ${fault}`);
  else if (value.source !== 'file' && /\$[A-Z_]{2}/.test(rawValue))
    warn(`is used literally: ${expansionAdvice(value)}`);
  else if (isQuoted && text !== rawValue)
    warn('has a placeholder in single quotes, which dcache expands but Compose does not; use double quotes');
  else if (text !== rawValue && rawValue.includes('\\$'))
    warn('has a backslash before $, which is not an escape here; write $$ for a dollar sign, or / between directories');
  return fault ? rawValue : result;
}

/**
 * Expands a secret, and never includes its text in a warning or error. Variables need braces, because a random secret
 * may contain `$`.
 */
function expandSecret(rawValue: string, expansion: Expansion): string {
  const { value, variable, variables, deployment, warn, createError } = expansion;
  const { text, legacyText, missing } = expandBothWays(rawValue, expansion, { needsBraces: true });
  const isFromFile = value.source === 'file';
  // Reject a secret that consists only of unexpanded placeholders.
  if (isFromFile && /^(\$\{\w+\})+$/.test(text)) throw createError(unsetVariableMessage);
  // Whether version 0.7.0 could have used the text as a password: long enough, no spaces, and not a lone placeholder.
  const mayBeInUse =
    passwordVariables.includes(variable) &&
    legacyText.length >= minPasswordLength &&
    !/\s|^\$\{\w+\}$/.test(legacyText);
  const isLegacyDeployment = mayBeInUse && deployment.age === 'earlier';
  if (isLegacyDeployment && legacyText !== text) {
    warn(
      `has a placeholder that is used literally, as in the version that created the data directory, so it may be easy to guess; replace it with a new secret, referenced as \${NAME}`,
    );
    return legacyText;
  }
  if (text.includes('${')) {
    const fault = missing.length > 0 ? 'a variable in it is not set' : expansionAdvice(value);
    const isRequired = !isLegacyDeployment && missing.some((unset) => unset.isRequired);
    if (isRequired || (deployment.age === 'new' && placeholderInSecret.test(text)))
      throw createError(`has a placeholder that cannot be expanded: ${fault}`);
    warn(`is used literally: ${fault}`);
    return legacyText;
  }
  // Other members may or may not use the old expansion. Warn, or fail if a mismatched secret would lose the data.
  if (mayBeInUse && legacyText !== text && deployment.age === 'unknown') {
    const ambiguity = `has a placeholder that version 0.7.0 used literally; to join instances started with that version, set the environment variable ${variable} to the unexpanded text. Otherwise, use only the form \${NAME}`;
    if (deployment.dependsOnPeers && variable === 'DCACHE_SECRET') throw createError(ambiguity);
    warn(ambiguity);
  }
  if (isFromFile && /\$[$a-z_]/i.test(rawValue) && text === legacyText && !variables.quoted?.has(variable))
    warn(`treats $ without braces literally, unlike in Compose; write a variable as \${NAME}`);
  return text;
}

const unsetVariableMessage = `refers to a variable without a value; set the variable, or write \${NAME:-} if the setting may be empty`;

/**
 * Expands a value twice: by the current rules (`text`), and by the rules of version 0.7.0 (`legacyText`). `missing`
 * lists the unset variables. With `needsBraces`, a `$NAME` inside a longer value stays literal.
 */
function expandBothWays(
  rawValue: string,
  { value, variable, variables, createError }: Expansion,
  { needsBraces }: { needsBraces: boolean },
) {
  if (value.source !== 'file') return { text: rawValue, legacyText: rawValue, missing: [] };
  // A value that consists only of `$NAME` is not a random secret, so rewrite it as the required `${NAME?}`.
  const template = variables.quoted?.has(variable) ? rawValue : rawValue.replace(/^\$([A-Z_][A-Z\d_]*)$/, '$${$1?}');
  // Exclude the setting's own entry in the file, so that it cannot refer to itself.
  const { [variable]: _, ...file } = variables.file ?? {};
  const { text, missing } = interpolate(needsBraces ? template : rawValue, { ...variables, file }, needsBraces);
  // Reject a value that consists only of variables, all of which are empty.
  if (text.trim() === '' && /^(\$\{\w+\??\}|\$\w+)+$/.test(rawValue)) throw createError(unsetVariableMessage);
  return { text, missing, legacyText: interpolateLegacy(rawValue, variables, value.setting.isSecret === true) };
}

function expansionAdvice({ source }: EffectiveSetting): string {
  return source === 'file'
    ? 'check its syntax, and the values of its variables'
    : 'variables are expanded only in configuration files';
}

/** Whether a path or `file:` URL exists. False if the URL is invalid. */
function exists(location: string): boolean {
  try {
    return existsSync(/^file:/i.test(location) ? fileURLToPath(location) : location);
  } catch {
    return false;
  }
}
