/** The Node.js flags that affect a thread's network connections. */
const networkFlags = /--dns-result-order[= ]+\w+|--no-network-family-autoselection|--tls-m(in|ax)-v[\d.]+/g;

/**
 * Returns the worker thread's environment, with most of `NODE_OPTIONS` removed. Node.js applies those options to every
 * thread, so a monitoring agent in `--require` or `--import` would run again, bind its port twice and trace every
 * object store request.
 */
export function threadEnvironment(): NodeJS.ProcessEnv {
  const flags = [process.env['NODE_OPTIONS'], ...process.execArgv].join(' ');
  return {
    ...process.env,
    NODE_OPTIONS: flags.match(networkFlags)?.join(' ') ?? '',
    // Some Node.js versions reject these flags in a worker thread, so pass them as environment variables.
    ...(flags.includes('--use-system-ca') && { NODE_USE_SYSTEM_CA: '1' }),
    ...(flags.includes('--use-env-proxy') && { NODE_USE_ENV_PROXY: '1' }),
  };
}
