/** Subcommand flags as Redis 7.0 reports them. A bare command name gives the default for its subcommands. */
const flags: Readonly<Record<string, string>> = {
  xgroup: 'write',
  'xgroup|create': 'write denyoom',
  'xgroup|createconsumer': 'write denyoom',
  xinfo: 'readonly',
  client: 'noscript loading stale',
  ...Object.fromEntries(
    ['kill', 'list', 'no-evict', 'pause', 'unblock', 'unpause'].map((name) => [
      `client|${name}`,
      'admin noscript loading stale',
    ]),
  ),
  config: 'admin noscript loading stale',
  slowlog: 'admin loading stale',
  latency: 'admin noscript loading stale',
  module: 'admin noscript no_async_loading',
  'module|list': 'admin noscript',
  acl: 'admin noscript loading stale',
  ...Object.fromEntries(['cat', 'genpass', 'whoami'].map((name) => [`acl|${name}`, 'noscript loading stale'])),
  memory: 'readonly',
  'memory|stats': '',
  object: 'readonly',
  cluster: 'stale',
  'cluster|count-failure-reports': 'admin stale',
  'cluster|failover': 'admin stale no_async_loading',
  'cluster|replicas': 'admin stale',
  'cluster|slaves': 'admin stale',
  pubsub: 'pubsub loading stale',
  script: 'noscript',
  'script|load': 'noscript stale',
  'script|kill': 'noscript allow_busy',
  function: 'noscript',
  'function|delete': 'write noscript',
  'function|flush': 'write noscript',
  'function|load': 'write denyoom noscript',
  'function|restore': 'write denyoom noscript',
  'function|kill': 'noscript allow_busy',
  'function|stats': 'noscript allow_busy',
};

export function subcommandFlags(command: string, subcommand: string): string {
  if (subcommand === 'help') return 'loading stale';
  return flags[`${command}|${subcommand}`] ?? flags[command] ?? 'loading stale';
}
