/** The ports that act as a specific kind of Redis server, each with its role, option and flag. */
export const redisPorts = [
  { role: 'standalone', option: 'redisPort', flag: 'redis-port' },
  { role: 'cluster', option: 'redisClusterPort', flag: 'redis-cluster-port' },
  { role: 'sentinel', option: 'sentinelPort', flag: 'sentinel-port' },
] as const;

export type RedisRole = (typeof redisPorts)[number]['role'];
/** A node's Redis ports, keyed by role. */
export type RedisPorts = Readonly<Partial<Record<RedisRole, number>>>;

/** Whether Redis clients can reach the data on any port. */
export function servesRedis(options: {
  readonly resp?: boolean;
  readonly redisPort?: number;
  readonly redisClusterPort?: number;
}): boolean {
  return Boolean(options.resp) || options.redisPort !== undefined || options.redisClusterPort !== undefined;
}
