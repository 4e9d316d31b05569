import type { DiskKind } from '#backup';
import { encodeTags as encodeMeta, type Member, maxMetaBytes } from '#serf';

/** `backup/failover/store-access.ts` explains these states. */
export type StoreAccessState = 'failing' | 'confirming' | 'expired' | 'reachable';

/** A node searches for an existing cluster before it bootstraps a new cluster. */
type BootstrapPhase = 'searching' | 'bootstrapping' | 'bootstrapped';

/**
 * The information that a node publishes in its Serf tags. Only this file knows how the tags are encoded. Any program
 * can join the gossip pool, so a missing or malformed tag decodes to undefined or false.
 */
export interface Announcement {
  /** `host:port` for clients and other nodes. */
  readonly rpcAddr: string | undefined;
  /** The node's Raft ID. Undefined if the member is not a dcache node. */
  readonly raftId: number | undefined;
  /** The value of `--voters`. */
  readonly voterLimit: number | undefined;
  /** This node's options for the stored settings, in the order of `settingNames`. An unset option is empty. */
  readonly options: readonly string[] | undefined;
  /** The node's default memory limit, if a small host or volume has reduced it. */
  readonly defaultMib: number | undefined;
  /** How much data fits on the node's volume, if that volume is small. */
  readonly diskMib: number | undefined;
  readonly redisPort: number | undefined;
  readonly redisClusterPort: number | undefined;
  readonly sentinelPort: number | undefined;
  /** Where the log is stored. Set only if the node has a backup and its log survives a restart. */
  readonly disk: DiskKind | undefined;
  /** Set by `--voter=false`, or after SIGTERM. */
  readonly declinesVote: boolean;
  /** Set after SIGTERM on a node that will leave its cluster. If it is killed first, it does not count as lost. */
  readonly isTerminating: boolean;
  readonly isStandalone: boolean;
  readonly usesDiscovery: boolean;
  /** Whether the node has a backup, which can break a tie between two voters. */
  readonly hasWitness: boolean;
  /** The labels of the node's backup encryption keys, if it has any. See `BackupKeys.labels`. */
  readonly backupKeys: readonly string[] | undefined;
  readonly zone: string | undefined;
  readonly acceptsPeersOnGossipPort: boolean;
  /** The cluster ID. Undefined on a standby, and until the node has joined or bootstrapped a cluster. */
  readonly cluster: string | undefined;
  /** The value of `--bootstrap-expect`, until the node has a cluster (see `bootstrap-vote.ts`). */
  readonly expect: number | undefined;
  /** The ID of this node's candidacy in the bootstrap vote. */
  readonly claim: string | undefined;
  /** The ID of another node's claim that this node votes for. */
  readonly votedFor: string | undefined;
  /** This process's progress in bootstrapping a cluster. */
  readonly bootstrapPhase: BootstrapPhase | undefined;
  readonly storeAccess: StoreAccessState | undefined;
  /** Set on a leader while any backup task is failing. Unlike `storeAccess`, this is used only for status reports. */
  readonly isBackupFailing: boolean;
  /** The Raft IDs of members that may be failing over: see `backup/lease/possible-successors.ts`. */
  readonly missing: readonly number[] | undefined;
  /** Set on a surviving member when a majority of its cluster has restarted without data. */
  readonly hasLostQuorum: boolean;
  /** Whether the node is the leader. Undefined on a server without a backup. */
  readonly isLeader: boolean | undefined;
  /** Set while `--stop-wait` delays the shutdown. */
  readonly isStopping: boolean;
  /** The value of `--max-bytes`, if the node was started with `--apply-max-bytes`. */
  readonly forcedMaxBytes: number | undefined;
  /** Whether the node requires peers to authenticate with one of the cluster's tokens. */
  readonly requiresProofs: boolean;
}

type Tags = ReadonlyMap<string, string>;

/** A member of the gossip pool. */
export type PoolMember = Pick<Member, 'name' | 'status' | 'tags'>;

export interface Pool {
  members(): readonly PoolMember[];
}

interface Codec<Value> {
  encode(value: NonNullable<Value>): Record<string, string>;
  decode(tags: Tags): Value;
}

/** Creates the codec for a field that is stored in the single tag `name`. */
function tag<Value>(
  name: string,
  parse: (text: string) => Value | undefined,
  format: (value: Value) => string = String,
): Codec<Value | undefined> {
  return {
    encode: (value) => ({ [name]: format(value) }),
    decode: (tags) => (tags.get(name) ? parse(tags.get(name)!) : undefined),
  };
}

const text = (name: string): Codec<string | undefined> => tag(name, (value) => value);
const nonNegativeNumber = (name: string): Codec<number | undefined> =>
  tag(name, (value) => (+value >= 0 ? +value : undefined));
const positiveInteger = (name: string): Codec<number | undefined> =>
  tag(name, (value) => (Number.isSafeInteger(+value) && +value > 0 ? +value : undefined));

function choice<const Value extends string>(name: string, ...choices: Value[]): Codec<Value | undefined> {
  return tag(name, (value) => choices.find((candidate) => candidate === value));
}

/** Creates the codec for a boolean that is true if the tag `name` has this value. False omits the tag. */
function flag(name: string, value: string): Codec<boolean> {
  return { encode: (isSet) => (isSet ? { [name]: value } : {}), decode: (tags) => tags.get(name) === value };
}

/** The wire value of each phase. */
const phaseValues = { searching: 'asks', bootstrapping: 'founds', bootstrapped: 'founded' } as const;
const phases = Object.keys(phaseValues) as BootstrapPhase[];

const storeAccessTag = choice('store', 'failing', 'expired', 'reachable');

// These tag names and values are part of the wire protocol.
const codecs: { readonly [Field in keyof Announcement]: Codec<Announcement[Field]> } = {
  rpcAddr: text('rpc_addr'),
  raftId: positiveInteger('raft_id'),
  voterLimit: positiveInteger('voters'),
  options: tag<readonly string[]>('options', (value) => value.split(',')),
  defaultMib: nonNegativeNumber('default_mib'),
  diskMib: nonNegativeNumber('disk_mib'),
  redisPort: positiveInteger('redis-port'),
  redisClusterPort: positiveInteger('redis-cluster-port'),
  sentinelPort: positiveInteger('sentinel-port'),
  disk: choice('disk', 'directory', 'volume'),
  declinesVote: flag('vote', 'no'),
  isStandalone: flag('standalone', 'yes'),
  usesDiscovery: flag('discovery', 'backup'),
  hasWitness: flag('witness', 'yes'),
  backupKeys: tag<readonly string[]>('keys', (value) => value.split(',')),
  zone: text('zone'),
  acceptsPeersOnGossipPort: flag('peers', 'gossip'),
  cluster: text('cluster'),
  expect: positiveInteger('expect'),
  claim: text('claim'),
  votedFor: text('backs'),
  bootstrapPhase: tag<BootstrapPhase>(
    'founder',
    (value) => phases.find((phase) => phaseValues[phase] === value),
    (phase) => phaseValues[phase],
  ),
  // The state `confirming` has its own tag.
  storeAccess: {
    encode: (state) => (state === 'confirming' ? { confirms: 'yes' } : storeAccessTag.encode(state)),
    decode: (tags) => (tags.has('confirms') ? 'confirming' : storeAccessTag.decode(tags)),
  },
  isBackupFailing: flag('backup', 'fails'),
  // The IDs are in base 36 to save space. A malformed ID decodes to 0, which stands for any member.
  missing: tag<readonly number[]>(
    'missing',
    (value) => value.split(',').map((id) => Number.parseInt(id, 36) || 0),
    (ids) => ids.map((id) => id.toString(36)).join(),
  ),
  hasLostQuorum: flag('quorum', 'lost'),
  isLeader: tag(
    'leads',
    (value) => value === 'yes',
    (isLeader) => (isLeader ? 'yes' : 'no'),
  ),
  // These two share a tag to save space. They are exclusive: only a node that remains a member delays its shutdown.
  isTerminating: flag('stops', 'end'),
  isStopping: flag('stops', 'yes'),
  forcedMaxBytes: nonNegativeNumber('max_bytes'),
  requiresProofs: flag('proof', 'required'),
};
const fields = Object.entries(codecs) as [keyof Announcement, Codec<unknown>][];

export function encodeTags(announcement: Partial<Announcement>): Record<string, string> {
  const tags: Record<string, string> = {};
  for (const [field, codec] of fields) {
    const value = announcement[field];
    if (value !== undefined) Object.assign(tags, codec.encode(value));
  }
  return tags;
}

/**
 * The fields that are dropped, in this order, if the tags exceed the size limit. Without them, the cluster keeps its
 * current backup key and settings, and ignores this node's zone.
 */
const optionalFields = ['backupKeys', 'options', 'defaultMib', 'forcedMaxBytes', 'zone'] as const;

/**
 * Encodes the tags within Serf's size limit. Essential tags are added during an outage, so less important tags may have
 * to be dropped to make room. `omitted` lists the dropped tags that deserve a warning.
 */
export function encodeTagsWithinLimit(announcement: Partial<Announcement>): {
  fitted: Record<string, string>;
  omitted: string[];
} {
  const rest = { ...announcement };
  const fits = (): boolean => encodeMeta(new Map(Object.entries(encodeTags(rest)))).length <= maxMetaBytes;
  // Backup failures and termination affect only status reports, so they are dropped first and without a warning.
  if (!fits()) rest.isBackupFailing = false;
  if (!fits()) rest.isTerminating = false;
  const wantedTagNames = Object.keys(encodeTags(rest));
  // The ID 0 stands for any member.
  if (rest.missing && !fits()) rest.missing = [0];
  for (const field of optionalFields) {
    if (fits()) break;
    rest[field] = undefined;
  }
  const fitted = encodeTags(rest);
  return { fitted, omitted: wantedTagNames.filter((name) => !(name in fitted)) };
}

/** Caches decoded tags by map identity. This is safe because Serf replaces a member's map when a tag changes. */
const announcementCache = new WeakMap<Tags, Announcement>();

export function announcementOf({ tags }: { readonly tags: Tags }): Announcement {
  const cached = announcementCache.get(tags);
  if (cached) return cached;
  const entries = fields.map(([field, codec]) => [field, codec.decode(tags)]);
  const announcement: Announcement = Object.fromEntries(entries);
  announcementCache.set(tags, announcement);
  return announcement;
}

/** Returns the log fields for a change. `leads` and `founder` are named after their tags, as log queries expect. */
export function logFieldsOf({ isLeader, bootstrapPhase, ...rest }: Partial<Announcement> = {}): object {
  return {
    ...rest,
    ...(isLeader !== undefined && { leads: isLeader }),
    ...(bootstrapPhase && { founder: phaseValues[bootstrapPhase] }),
  };
}
