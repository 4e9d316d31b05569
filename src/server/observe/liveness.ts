/*
 * The container image's health check. It runs every few seconds, so it loads the configuration code only if the node is
 * not at its expected port.
 */

const { readFileSync } = process.getBuiltinModule('node:fs');
const { connect } = process.getBuiltinModule('node:net');

/** A node that takes longer than this many milliseconds to respond is considered stuck. */
const timeoutMs = 2_500;
/** The default of `--rpc-port`, repeated here to avoid loading the configuration code. */
const defaultRpcPort = 9200;
/** Captures the value of an uncommented `rpc-port` or `stream-port` key, in any of the configuration file formats. */
const portKeyPattern = /^[^#\n]*\b(?:rpc|stream)[-_]?port["'\s:=]+(\w*)/im;

/**
 * Whether the node started with these arguments and this environment is serving its port.
 *
 * The check connects and half-closes without sending data. The kernel accepts connections even for a stuck process, but
 * only a live node closes them. This works with every protocol, TLS and tokens, and logs nothing.
 */
export async function isLive(args: readonly string[], environment: NodeJS.ProcessEnv): Promise<boolean> {
  const quickSetting = (name: string): string | undefined => plainSetting(name, args, environment);
  const portInFile = portKeyPattern.exec(readText(quickSetting('conf')))?.[1];
  const likelyPort = Number(quickSetting('rpc-port') ?? quickSetting('stream-port') ?? portInFile ?? defaultRpcPort);
  // --serf-addr can bind any address of the container.
  const interfaces = Object.values(process.getBuiltinModule('node:os').networkInterfaces());
  const hosts = interfaces.flatMap((addresses = []) => addresses.map(({ address }) => address));
  if (await probeAny(hosts, likelyPort)) return true;

  const { loadConfiguration } = await import('../config/settings/config.ts');
  const { parseAddress } = await import('#base');
  // Retry without the arguments, because the container's first process may be a script with its own arguments.
  const { effective } = await loadConfiguration(args, environment, '').catch(() =>
    loadConfiguration([], environment, ''),
  );
  const effectiveSetting = (name: string): string =>
    String(effective.find(({ setting }) => setting.name === name)?.written).trim();
  const port = Number(effectiveSetting('rpc-port'));
  const candidateHosts = [parseAddress(effectiveSetting('serf-addr'))?.host ?? '127.0.0.1', ...hosts];
  const untriedHosts = candidateHosts.filter((host) => port !== likelyPort || !hosts.includes(host));
  return probeAny(untriedHosts, port);
}

/**
 * Like `isLive`, for `dcache run`. The process that owns the data directory records its control port and key in the
 * `questions` field of `dcache.private/owner`. Returns false if that file cannot be read.
 */
export async function isOwnerLive(args: readonly string[], environment: NodeJS.ProcessEnv): Promise<boolean> {
  try {
    const dataDir = plainSetting('data-dir', args, environment) ?? environment['DCACHE_DEFAULT_DATA_DIR'];
    const { port, key } = JSON.parse(readText(`${dataDir}/dcache.private/owner`)).questions;
    await probe('127.0.0.1', port, `${key} status\n`);
    return true;
  } catch {
    return false;
  }
}

/** Returns the value of a flag or its environment variable. Only the standard spelling is recognized. */
function plainSetting(name: string, args: readonly string[], environment: NodeJS.ProcessEnv): string | undefined {
  // Split `--name=value` at its first equals sign.
  const words = args.flatMap((word) => (word.startsWith('--') ? word.split(/=(.*)/s, 2) : word));
  // The last occurrence before any `--` wins. Without `--`, the index -1 starts the search at the end.
  const at = words.lastIndexOf(`--${name}`, words.indexOf('--'));
  return at >= 0 ? words[at + 1] : environment[`DCACHE_${name.toUpperCase().replaceAll('-', '_')}`] || undefined;
}

/** Reads a file, or returns an empty string on failure. Removing null bytes makes ASCII text in UTF-16 searchable. */
function readText(path: string | undefined): string {
  try {
    return path ? readFileSync(path, 'latin1').replaceAll('\0', '') : '';
  } catch {
    return '';
  }
}

function probeAny(hosts: readonly string[], port: number): Promise<boolean> {
  return Promise.any(hosts.map((host) => probe(host, port))).then(
    () => true,
    () => false,
  );
}

/** Connects, sends `request` and half-closes. Resolves when the node closes its side. */
function probe(host: string, port: number, request = ''): Promise<void> {
  return new Promise((resolve, reject) => {
    const socket = connect({ host, port, timeout: timeoutMs });
    socket.on('end', resolve).on('error', reject);
    socket.on('timeout', () => socket.destroy(new Error('timed out waiting for the node to close the connection')));
    socket.end(request).resume();
  });
}
