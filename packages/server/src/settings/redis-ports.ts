/** The ports that answer as one kind of Redis: the role, the option and the flag of each. */
export const redisPorts = [
  { role: 'standalone', option: 'redisPort', flag: 'redis-port' },
  { role: 'cluster', option: 'redisClusterPort', flag: 'redis-cluster-port' },
  { role: 'sentinel', option: 'sentinelPort', flag: 'sentinel-port' },
] as const;

export type RedisRole = (typeof redisPorts)[number]['role'];
/** The ports of a node, by their roles. */
export type RedisPorts = Readonly<Partial<Record<RedisRole, number>>>;

/** Whether Redis clients can reach the data on any port. */
export function servesRedis(options: {
  readonly resp?: boolean;
  readonly redisPort?: number;
  readonly redisClusterPort?: number;
}): boolean {
  return Boolean(options.resp) || options.redisPort !== undefined || options.redisClusterPort !== undefined;
}
