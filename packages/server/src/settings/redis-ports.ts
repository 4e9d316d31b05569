/** The ports that answer as one kind of Redis: the role, the option and the flag of each. Gossip has a tag with the name of the flag. */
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

export function tagsOfPorts(ports: RedisPorts): Record<string, string> {
  return Object.fromEntries(redisPorts.flatMap(({ role, flag }) => (ports[role] ? [[flag, String(ports[role])]] : [])));
}

/** Undefined if the node with these tags has no port of this role. */
export function portInTags(tags: ReadonlyMap<string, string> | undefined, role: RedisRole): number | undefined {
  return Number(tags?.get(redisPorts.find((one) => one.role === role)!.flag)) || undefined;
}
