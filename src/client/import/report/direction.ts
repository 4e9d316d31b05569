/**
 * The message fragments that differ between import and export. Both share one implementation: an export is an import
 * from dcache into Redis.
 */
export interface Direction {
  readonly verb: 'import' | 'export';
  readonly target: string;
  /** The target's product name. */
  readonly product: string;
  readonly memoryAdvice: string;
  readonly accessAdvice: string;
  readonly addressAdvice: string;
}

export const directions: Readonly<Record<Direction['verb'], Direction>> = {
  import: {
    verb: 'import',
    target: 'the cluster',
    product: 'dcache',
    memoryAdvice: '--dry-run shows how much memory it needs',
    accessAdvice: 'use a token with write permission',
    addressAdvice:
      'import uses the Redis protocol, so --addr must be the --redis-port of a node, or its --rpc-port with --resp',
  },
  export: {
    verb: 'export',
    target: 'the target',
    product: 'Redis',
    memoryAdvice: 'give the target more memory, and repeat the export with --replace',
    accessAdvice: 'connect as a user with write access to all keys',
    addressAdvice: 'check the URL of the target',
  },
};
