import {
  addFlags,
  deriveRoot,
  flagValues,
  loopbackNames,
  newProgram,
  parseArguments,
  type Setting,
  variableName,
} from '#server/embedding/command-line';
import { parseTlsOptions } from '../tls-options.ts';
import { readSecrets } from './command-line.ts';
import { expandSettings } from './env-files.ts';
import { flags as runFlags } from './flags.ts';
import { printNotice } from './output.ts';

const flags: readonly Setting[] = [
  ...runFlags.filter(({ name }) => ['secret-file', 'dotenv', 'env-file'].includes(name)),
  {
    name: 'tls-names',
    kind: 'list',
    placeholder: 'names',
    description: "restrict the certificate to these host names; list all of the node's names",
    group: 'security',
  },
];

const usageErrorCode = 2;

const epilogue = `
Set DCACHE_SECRET to the node's secret. During a secret rotation, specify both
secrets, separated by a space.

Example:
  dcache certificate --tls-names web > ca.pem
  NODE_EXTRA_CA_CERTS=ca.pem REDIS_URL=rediss://:$DCACHE_SECRET@web:6379 \\
    node worker.js`;

/** Runs `dcache certificate`, which prints the root certificate of each secret. Returns the exit code. */
export async function certificate(args: readonly string[]): Promise<number> {
  try {
    const roots = deriveCertificates(args);
    await new Promise((resolve) => process.stdout.write(roots, resolve));
    return 0;
  } catch (error) {
    const { exitCode, message } = error as Error & { readonly exitCode?: number };
    // Commander has already printed its own errors. It also throws after `--help`, with exit code 0.
    if (exitCode === undefined) process.stderr.write(`dcache certificate: ${message}\n`);
    return exitCode === 0 ? 0 : usageErrorCode;
  }
}

/** Parses the command line, loads the secrets, and returns their root certificates in PEM format. */
function deriveCertificates(args: readonly string[]): string {
  const program = newProgram('dcache certificate', epilogue).description(
    'Prints the CA certificate that rediss:// clients use to verify an embedded node.',
  );
  addFlags(program, flags, () => 'Options:');
  parseArguments(program, args);
  const flagArguments = flagValues(program, flags);
  // Call `expandSettings` only to load files. It also checks the environment's secret for placeholders, which is not
  // wanted here, because the node may run elsewhere.
  const hasFiles = ['dotenv', 'env-file'].some((flag) => flagArguments.has(flag) || process.env[variableName(flag)]);
  const environment = {
    ...process.env,
    ...(hasFiles && expandSettings(flagArguments, process.env, printNotice).loaded),
  };
  const secretFile = flagArguments.get('secret-file')?.toString() ?? environment['DCACHE_SECRET_FILE'];
  const secrets = readSecrets(environment['DCACHE_SECRET'], secretFile).filter(Boolean);
  if (secrets.length === 0)
    throw new TypeError("the secret is missing; provide the node's secret in DCACHE_SECRET or --secret-file");
  const rawNames = flagArguments.get('tls-names') ?? environment['DCACHE_TLS_NAMES'];
  const { tlsNames } = parseTlsOptions({ tlsNames: rawNames }, /* hasSecret */ true);
  const permittedNames = tlsNames.length > 0 ? [...loopbackNames, ...tlsNames] : undefined;
  return secrets.map((secret) => deriveRoot(secret, 'client', permittedNames)).join('');
}
