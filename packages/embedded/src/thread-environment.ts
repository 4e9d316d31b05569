/** The flags of Node.js that concern the connections of one thread. */
const ofNetwork = /--dns-result-order[= ]+\w+|--no-network-family-autoselection|--tls-m(in|ax)-v[\d.]+/g;

/**
 * The variables for the thread of the node. Node.js applies `NODE_OPTIONS` to each thread, so a monitoring agent in `--require` or
 * `--import` would run again, open its port twice, and trace each request to the storage.
 */
export function threadEnvironment(): NodeJS.ProcessEnv {
  const flags = [process.env['NODE_OPTIONS'], ...process.execArgv].join(' ');
  return {
    ...process.env,
    NODE_OPTIONS: flags.match(ofNetwork)?.join(' ') ?? '',
    // Some versions refuse this flag for a thread, so it is passed as a variable.
    ...(flags.includes('--use-system-ca') && { NODE_USE_SYSTEM_CA: '1' }),
    ...(flags.includes('--use-env-proxy') && { NODE_USE_ENV_PROXY: '1' }),
  };
}
