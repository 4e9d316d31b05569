import querystring from 'node:querystring';
import type { DiskKind } from '@dcache/backup';
import { encodeTags as encodeMeta, maxMetaBytes } from '@dcache/serf';

/** `backup/failover/store-access.ts` explains these states. */
export type StoreAccessState = 'failing' | 'confirming' | 'expired' | 'reachable';

/**
 * What a node tells the others in its Serf tags. Only this file knows the names and the texts of the tags. Any program
 * may be in the gossip pool, so a missing or malformed tag gives undefined or false.
 */
export interface Announcement {
  /** `host:port` for clients and other nodes. */
  readonly rpcAddr: string | undefined;
  /** Undefined if the member is no dcache node. */
  readonly raftId: number | undefined;
  /** The value of `--voters`. */
  readonly voterLimit: number | undefined;
  /** The options of the stored settings, in the order of `settingNames`. An option that is not given is empty. */
  readonly options: readonly string[] | undefined;
  /** The default memory limit that fits a small host. */
  readonly defaultMib: number | undefined;
  /** The data for which a small volume has space. */
  readonly diskMib: number | undefined;
  readonly redisPort: number | undefined;
  readonly redisClusterPort: number | undefined;
  readonly sentinelPort: number | undefined;
  /** Only with a backup, on a node whose log outlasts its process. */
  readonly disk: DiskKind | undefined;
  /** With `--voter=false`, or after SIGTERM. */
  readonly declinesVote: boolean;
  /** After SIGTERM, on a node that will leave its cluster. If it is killed first, it does not count as lost. */
  readonly isTerminating: boolean;
  readonly isStandalone: boolean;
  readonly usesDiscovery: boolean;
  /** Whether the node has a backup, which can vote for one of two voters. */
  readonly hasWitness: boolean;
  /** The `BackupKeys.labels` of a node that has a key. */
  readonly backupKeys: readonly string[] | undefined;
  readonly zone: string | undefined;
  readonly acceptsPeersOnGossipPort: boolean;
  readonly cluster: string | undefined;
  /** This and the next two exist until a node with `--bootstrap-expect` has a cluster: see `bootstrap-vote.ts`. */
  readonly expect: number | undefined;
  readonly claim: string | undefined;
  readonly backs: string | undefined;
  /** Only in the run in which a node bootstraps: it searches for another cluster, has found none, or has finished. */
  readonly founder: 'asks' | 'founds' | 'founded' | undefined;
  readonly storeAccess: StoreAccessState | undefined;
  /** On a leader: any task of its backup fails. Unlike `storeAccess`, this only informs the status. */
  readonly isBackupFailing: boolean;
  /** The names of the lost nodes that this node has seen fail: see `lost-nodes.ts`. */
  readonly lostNodes: readonly string[] | undefined;
  /** The Raft ids of members that may be failing over: see `backup/lease/possible-successors.ts`. */
  readonly missing: readonly number[] | undefined;
  /** On a remaining member of a cluster whose majority has restarted without its data. */
  readonly hasLostQuorum: boolean;
  /** Undefined on a server without a backup. */
  readonly leads: boolean | undefined;
  /** During `--stop-wait`. */
  readonly isStopping: boolean;
  /** The value of `--max-bytes` on a node with `--apply-max-bytes`. */
  readonly forcedMaxBytes: number | undefined;
  /** Whether the node accepts only nodes with a token of the cluster. */
  readonly requiresProofs: boolean;
}

type Tags = ReadonlyMap<string, string>;

/** A member of the gossip pool. */
export interface PoolMember {
  readonly name: string;
  readonly status: string;
  readonly tags: Tags;
}

interface Codec<Value> {
  encode(value: NonNullable<Value>): Record<string, string>;
  decode(tags: Tags): Value;
}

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
const number = (name: string): Codec<number | undefined> => tag(name, (value) => (+value >= 0 ? +value : undefined));
const positiveInteger = (name: string): Codec<number | undefined> =>
  tag(name, (value) => (Number.isSafeInteger(+value) && +value > 0 ? +value : undefined));

function choice<const Value extends string>(name: string, ...choices: Value[]): Codec<Value | undefined> {
  return tag(name, (value) => choices.find((one) => one === value));
}

function flag(name: string, value: string): Codec<boolean> {
  return { encode: (isSet) => (isSet ? { [name]: value } : {}), decode: (tags) => tags.get(name) === value };
}

const store = choice('store', 'failing', 'expired', 'reachable');

// These names and texts are the protocol.
const codecs: { readonly [Field in keyof Announcement]: Codec<Announcement[Field]> } = {
  rpcAddr: text('rpc_addr'),
  raftId: positiveInteger('raft_id'),
  voterLimit: positiveInteger('voters'),
  options: tag<readonly string[]>('options', (value) => value.split(',')),
  defaultMib: number('default_mib'),
  diskMib: number('disk_mib'),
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
  backs: text('backs'),
  founder: choice('founder', 'asks', 'founds', 'founded'),
  // The state `confirming` has its own tag.
  storeAccess: {
    encode: (state) => (state === 'confirming' ? { confirms: 'yes' } : store.encode(state)),
    decode: (tags) => (tags.has('confirms') ? 'confirming' : store.decode(tags)),
  },
  isBackupFailing: flag('backup', 'fails'),
  lostNodes: tag<readonly string[]>(
    'lost',
    (value) => value.split(',').map((name) => querystring.unescape(name)),
    (names) => names.map(querystring.escape).join(),
  ),
  missing: tag<readonly number[]>(
    'missing',
    (value) => value.split(',').map((id) => Number.parseInt(id, 36) || 0),
    (ids) => ids.map((id) => id.toString(36)).join(),
  ),
  hasLostQuorum: flag('quorum', 'lost'),
  leads: tag(
    'leads',
    (value) => value === 'yes',
    (leads) => (leads ? 'yes' : 'no'),
  ),
  // They share a tag to save space. Only a node that stays a member waits before it stops.
  isTerminating: flag('stops', 'end'),
  isStopping: flag('stops', 'yes'),
  forcedMaxBytes: number('max_bytes'),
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

/** Without these, the cluster keeps its backup key and its settings, and places voters without regard to the zone. */
const dispensable = ['backupKeys', 'options', 'defaultMib', 'forcedMaxBytes', 'zone'] as const;

/** Serf refuses tags above its limit. A fault adds tags that must arrive, so others give way. `omitted` has their names. */
export function fittedTags(announcement: Partial<Announcement>): { fitted: Record<string, string>; omitted: string[] } {
  const rest = { ...announcement };
  const fits = (): boolean => encodeMeta(new Map(Object.entries(encodeTags(rest)))).length <= maxMetaBytes;
  // These only inform the status, so they give way first, and without a warning.
  while (rest.lostNodes && !fits()) rest.lostNodes = rest.lostNodes.length > 1 ? rest.lostNodes.slice(1) : undefined;
  if (!fits()) rest.isBackupFailing = false;
  if (!fits()) rest.isTerminating = false;
  const wanted = Object.keys(encodeTags(rest));
  // The id 0 stands for any member.
  if (rest.missing && !fits()) rest.missing = [0];
  for (const field of dispensable) {
    if (fits()) break;
    rest[field] = undefined;
  }
  const fitted = encodeTags(rest);
  return { fitted, omitted: wanted.filter((name) => !(name in fitted)) };
}

/** Serf replaces the map of a member when a tag changes. */
const decoded = new WeakMap<Tags, Announcement>();

export function announcementOf({ tags }: { readonly tags: Tags }): Announcement {
  const known = decoded.get(tags);
  if (known) return known;
  const entries = fields.map(([field, codec]) => [field, codec.decode(tags)]);
  const announcement: Announcement = Object.fromEntries(entries);
  decoded.set(tags, announcement);
  return announcement;
}
