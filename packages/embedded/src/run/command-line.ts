import { readFileSync } from 'node:fs';
import {
  addFlags,
  flagValues,
  newProgram,
  normalizeArguments,
  optionName,
  parseSetting,
  readEnvironment,
} from 'dcache/embedding/command-line';
import type { EmbeddedOptions, EmbeddedRedis } from '../options.js';
import { flags, nodeFlags } from './flags.js';

export interface RunLine {
  readonly options: EmbeddedOptions;
  /** The program and its arguments. */
  readonly command: readonly [string, ...string[]];
  /** The variables for the command, with placeholders. */
  readonly variables: Readonly<Record<string, string>>;
  readonly warnings: readonly string[];
}

const usual = { REDIS_URL: '{url}', REDIS_HOST: '{host}', REDIS_PORT: '{port}', REDIS_PASSWORD: '{password}' };
const placeholders = /\{(url|host|port|password)\}/g;

const epilogue = `
The command gets ${Object.keys(usual).join(', ')}. DCACHE_SECRET sets the password.
Each flag is also a variable, --data-dir as DCACHE_DATA_DIR. Flags win.
The exit code is that of the command; 125 if the node fails, 126 if the command cannot run, 127 if it is missing.

  dcache run --data-dir ./data -- node server.js
  dcache run --backup s3://bucket/app --env 'QUEUE_BULL_REDIS_PORT={port}' -- n8n start`;

/** Throws a `TypeError`, or a `CommanderError` after it has printed the help or an error. */
export function parseRunLine(args: readonly string[], environment: NodeJS.ProcessEnv): RunLine {
  const end = args.includes('--') ? args.indexOf('--') : args.length;
  const [own, [file, ...rest]] = [args.slice(0, end), args.slice(end + 1)];
  if (own.some((arg) => /^--?(secret|password)(=|$)/.test(arg)))
    throw new TypeError(
      'every user of the machine can read arguments; give the secret in DCACHE_SECRET or --secret-file',
    );
  const program = newProgram('dcache run', epilogue)
    .description('Starts a Redis, and runs a command that uses it.')
    .usage('[options] -- command [arguments]')
    .allowExcessArguments()
    .passThroughOptions();
  addFlags(program, flags, () => 'Options:');
  program.parse(normalizeArguments(own, flags), { from: 'user' });
  if (!file || program.args.length > 0)
    throw new TypeError('the command must follow --, as in: dcache run --data-dir ./data -- node server.js');

  // An empty variable counts as not set.
  const { DCACHE_SECRET: secret, ...others } = Object.fromEntries(
    Object.entries(environment).filter(([, text]) => text),
  );
  const variables = readEnvironment(others, 'the environment', { name: 'dcache run', settings: flags });
  const given = flagValues(program, flags);
  const values = new Map([...variables.values, ...given]);
  const options: Record<string, unknown> = { secret: secretsOf(secret, values.get('secret-file')?.toString()) };
  for (const flag of nodeFlags) {
    try {
      if (values.has(flag.name)) options[optionName(flag)] = parseSetting(flag, values.get(flag.name)!);
    } catch (error) {
      throw given.has(flag.name)
        ? error
        : new TypeError(`${(error as Error).message} (${variables.placeOf(flag.name)})`);
    }
  }
  const named = [values.get('env') ?? []].flat().flatMap((text) => text.split(/,(?=[A-Z_][A-Z\d_]*=)/));
  return {
    options,
    command: [file, ...rest],
    variables: { ...usual, ...Object.fromEntries(named.map(variableOf)) },
    warnings: variables.warnings,
  };
}

/** Without a secret, the password is empty, so that the command does not inherit that of another Redis. */
export function fillVariables({ variables }: RunLine, redis: EmbeddedRedis): Record<string, string> {
  const part = (_: string, name: 'url' | 'host' | 'port' | 'password'): string => String(redis[name] ?? '');
  return Object.fromEntries(Object.entries(variables).map(([name, text]) => [name, text.replace(placeholders, part)]));
}

function variableOf(written: string): [name: string, text: string] {
  const [, name, text = ''] = /^([\w.:-]+)=(.*)$/s.exec(written) ?? [];
  if (!name || /\{\w+\}/.test(text.replace(placeholders, '')))
    throw new TypeError("--env takes NAME=text with {url}, {host}, {port} or {password}, such as 'REDIS={url}'");
  return [name, text];
}

/** White space separates several secrets while one replaces another. */
function secretsOf(variable: string | undefined, file: string | undefined): string[] {
  if (!file) return variable?.trim().split(/\s+/) ?? [];
  try {
    const text = readFileSync(file, 'utf8').trim();
    // The node would otherwise start without a password.
    if (text === '') throw new Error(`${file} is empty`);
    return text.split(/\s+/);
  } catch (error) {
    throw new TypeError(`--secret-file cannot be used: ${(error as Error).message}`);
  }
}
