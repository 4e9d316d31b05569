/*
 * Input that users of Redis, etcd or our other program may type out of habit. Tests check these lists against the real
 * programs.
 */

/** The subcommands of `dcache`. */
export const serverCommands: readonly string[] = ['run', 'dev', 'certificate', 'config'];

/** The subcommands of `dcache-client`. */
export const clientCommands: readonly string[] =
  `get set delete increment touch scan watch delete-prefix redis ui servers status callers slow set-max-bytes
  transfer-leadership leave snapshot-save snapshot-restore backup-list backup-check backup-restore import export bench`.split(
    /\s+/,
  );

/** The flags of all commands of `dcache-client`. */
export const clientFlags: readonly string[] =
  `addr data-dir timeout db json token token-file tls tls-ca-file tls-cert-file tls-key-file
  tls-server-name get-servers key`.split(/\s+/);

/**
 * Maps other programs' flags to our equivalents. Both sides are space-separated lists of names. Each of our programs
 * suggests the first equivalent that it supports.
 */
export const flagHabits: readonly (readonly [theirs: string, ours: string])[] = [
  ['maxmemory quota-backend-bytes', 'max-bytes'],
  ['maxmemory-policy', 'eviction'],
  ['a pass password requirepass user', 'token password auth-token-file secret-file'],
  ['h host bind listen-peer-urls', 'host serf-addr addr'],
  ['p port listen-client-urls', 'port rpc-port addr'],
  ['u url endpoint endpoints', 'addr'],
  ['n', 'db'],
  ['dir dbfilename', 'data-dir file'],
  ['appendonly save persist persistent durable', 'in-memory=false data-dir file'],
  ['appendfsync', 'fsync'],
  ['replicaof slaveof initial-cluster', 'join peers'],
  ['cluster-enabled', 'redis-cluster-port'],
  ['advertise-client-urls initial-advertise-peer-urls', 'advertise'],
  ['name', 'id'],
  ['maxclients', 'max-connections'],
  ['loglevel', 'log-level'],
  ['config config-file', 'conf dotenv'],
  ['dotenv env-file', 'conf'],
  ['ttl', 'default-ttl'],
  ['cert cert-file', 'server-tls-cert-file tls-cert-file'],
  ['tls-cert-file', 'server-tls-cert-file'],
  ['key-file tls-key-file', 'server-tls-key-file tls-key-file'],
  ['cacert trusted-ca-file tls-ca-cert-file', 'server-tls-ca-file tls-ca-file'],
  ['w write-out', 'json'],
  ['command-timeout dial-timeout', 'timeout'],
  ['lease ex px', 'ttl'],
  ['nx', 'if-absent'],
  ['xx', 'if-present'],
];

/** Maps `redis-cli` and `etcdctl` flags to the usage of the equivalent `dcache-client` command. */
export const flagsAsCommands: readonly (readonly [theirs: string, usage: string])[] = [
  ['prefix', 'scan PREFIX, watch PREFIX or delete-prefix PREFIX'],
  ['scan keys-only', 'scan'],
  ['pattern match', 'scan PREFIX or redis KEYS PATTERN'],
  ['rdb', 'snapshot-save'],
  ['eval', 'redis EVAL SCRIPT 0'],
  ['stat cluster', 'status'],
];

/** Maps `redis-cli` and `etcdctl` commands to their `dcache-client` equivalents. */
export const commandHabits: readonly (readonly [theirs: string, ours: string])[] = [
  ['put', 'set'],
  ['del rm remove unlink', 'delete'],
  ['keys ls list', 'scan'],
  ['ping info health endpoint', 'status'],
  ['member members cluster', 'servers'],
  ['incr incrby decr decrby', 'increment'],
  ['expire pexpire persist', 'touch'],
  ['snapshot save bgsave', 'snapshot-save'],
  ['move-leader', 'transfer-leadership'],
];

/** Returns our equivalents of `word`, best match first. */
export function equivalentsOf(habits: typeof flagHabits, word: string): string[] {
  return habits.flatMap(([theirs, ours]) => (theirs.split(' ').includes(word) ? ours.split(' ') : []));
}
