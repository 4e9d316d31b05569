import type { Socket } from 'node:net';
import {
  type Clock,
  checkKnownOptions,
  type Known,
  type Logger,
  type Random,
  silentLogger,
  systemClock,
  systemRandom,
  utf8,
} from '#base';
import type { ConflictReport } from './conflict.ts';
import { lan, type Timing, userEventHardLimitBytes } from './core/config.ts';
import { type HostPort, parseHostPort } from './host.ts';
import type { PoolRule } from './pool-guard.ts';
import { Keyring } from './wire/keyring.ts';

/** Options of a `Serf`. Start with a profile: `{ ...lan(), name, bind }`. The default profile is `lan()`. */
export interface SerfOptions extends Partial<Timing> {
  /** A unique name in the pool, with 1 to 128 characters. Required. */
  readonly name: string;
  /**
   * The address on which to listen, with UDP and TCP on the same port: `host:port`. Port 0 selects a free one. Default
   * `0.0.0.0:7946`.
   */
  readonly bind?: string;
  /**
   * The address at which others reach this member: `host:port` or `host`. Default: the bind address. For `0.0.0.0`,
   * the address of a non-loopback interface, preferably one with a default route.
   */
  readonly advertise?: string;
  /** Tags that all members see. At most 512 bytes encoded. Default none. */
  readonly tags?: Readonly<Record<string, string>> | ReadonlyMap<string, string>;
  /**
   * Encrypts all messages. All members need a common key. Either a `Keyring`, or a list of base64 keys, of which the
   * first is used to encrypt.
   */
  readonly keyring?: Keyring | readonly string[];
  /**
   * JSON file of base64 keys. Read at startup, and written when the keys change. If it does not exist, it is created
   * from `keyring`.
   */
  readonly keyringFile?: string;
  /** File in which the members are stored, to find the pool again after a restart. Default none. */
  readonly snapshotPath?: string;
  /** Rejoin from the snapshot even after a leave. Default false. */
  readonly rejoinAfterLeave?: boolean;
  /**
   * Called when another live member uses this member's name, and again before this member gives up. Returns true to
   * keep the name, regardless of the vote. In that case, both members keep running, and each remains known to those
   * that knew it first. Default: the vote decides.
   */
  readonly keepsName?: (conflict: ConflictReport) => boolean;
  /**
   * Returns a number from a member's tags that increases each time the member starts. If two live members share a name,
   * the later instance then replaces the earlier one immediately, because the process has restarted at another address.
   * Default: a vote decides which one keeps the name.
   */
  readonly startOf?: (tags: ReadonlyMap<string, string>) => number | undefined;
  /**
   * Keeps this pool from merging with another pool whose node reuses a member's address. It applies to gossip and to
   * automatic reconnection, but not to explicit joins. By default, all nodes with the same label and key can merge.
   */
  readonly poolRule?: PoolRule;
  /** Members ignore messages with a different label (memberlist 0.3 and later). At most 255 bytes. Default none. */
  readonly label?: string;
  /** Compresses messages that become shorter. Default true. */
  readonly compress?: boolean;
  /** Another protocol that shares the TCP port. Default none. */
  readonly guest?: GuestProtocol;
  /** Default: no logging. */
  readonly logger?: Logger;
  readonly clock?: Clock;
  readonly random?: Random;
}

/** A protocol that shares the TCP port. Its connections must start with a byte that no gossip message starts with. */
export interface GuestProtocol {
  readonly firstBytes: readonly number[];
  /** Takes over a connection. The socket is paused and its first bytes have been put back. */
  readonly accept: (socket: Socket) => void;
}

/** `SerfOptions` after validation, with all defaults filled in. */
export interface ResolvedOptions {
  readonly name: string;
  readonly bind: HostPort;
  readonly advertise: HostPort | undefined;
  readonly tags: ReadonlyMap<string, string>;
  readonly keyring: Keyring | undefined;
  readonly keyringFile: string | undefined;
  readonly snapshotPath: string | undefined;
  readonly rejoinAfterLeave: boolean;
  readonly keepsName: (conflict: ConflictReport) => boolean;
  readonly startOf: (tags: ReadonlyMap<string, string>) => number | undefined;
  readonly poolRule: PoolRule | undefined;
  readonly label: Uint8Array;
  readonly compress: boolean;
  readonly guest: GuestProtocol | undefined;
  readonly logger: Logger;
  readonly clock: Clock;
  readonly random: Random;
  readonly timing: Timing;
}

const defaultPort = 7946;
const maxNameLength = 128;
/** The label's length is one byte on the wire. */
const maxLabelBytes = 255;
/** A packet must fit into one UDP datagram. */
const maxPacketBytes = 65_000;

/** All options except for times and limits. */
const knownOptions: Known<Omit<SerfOptions, keyof Timing>> = {
  name: true,
  bind: true,
  advertise: true,
  tags: true,
  keyring: true,
  keyringFile: true,
  snapshotPath: true,
  rejoinAfterLeave: true,
  keepsName: true,
  startOf: true,
  poolRule: true,
  label: true,
  compress: true,
  guest: true,
  logger: true,
  clock: true,
  random: true,
};

/** Minimum values of the timing options. The default minimum is 1. */
const timingMinimums: Partial<Record<keyof Timing, number>> = {
  indirectChecks: 0,
  gossipToTheDeadMs: 0,
  packetBytes: 512,
};

/**
 * Validates the options and fills in defaults. For an invalid option, throws a `TypeError` with its name, its value and
 * the valid values.
 */
export function resolveOptions(options: SerfOptions): ResolvedOptions {
  const knownTimingOptions = Object.fromEntries(Object.keys(lan()).map((name): [string, true] => [name, true]));
  checkKnownOptions(options, { ...knownOptions, ...knownTimingOptions }, 'new Serf');
  const { name, tags = {}, label = '' } = options;
  if (typeof name !== 'string' || name.length < 1 || name.length > maxNameLength)
    throw new TypeError(`name must be a string of 1 to ${maxNameLength} characters, got ${JSON.stringify(name)}`);
  const labelBytes = utf8(label);
  if (labelBytes.length > maxLabelBytes)
    throw new TypeError(`label must be at most ${maxLabelBytes} bytes, got ${labelBytes.length}`);
  const bind = readAddress('bind', options.bind ?? `0.0.0.0:${defaultPort}`, defaultPort);
  const advertise = options.advertise === undefined ? undefined : readAddress('advertise', options.advertise);
  return {
    name,
    bind: { host: bind.host, port: bind.port ?? defaultPort },
    advertise,
    tags: checkTags(tags),
    keyring: readKeyring(options.keyring),
    keyringFile: options.keyringFile,
    snapshotPath: options.snapshotPath,
    rejoinAfterLeave: options.rejoinAfterLeave ?? false,
    keepsName: options.keepsName ?? (() => false),
    startOf: options.startOf ?? (() => undefined),
    poolRule: options.poolRule,
    label: labelBytes,
    compress: options.compress ?? true,
    guest: options.guest,
    logger: options.logger ?? silentLogger,
    clock: options.clock ?? systemClock,
    random: options.random ?? systemRandom,
    timing: resolveTiming(options),
  };
}

/** Copies the tags. Throws a `TypeError` if a value is not a string. */
export function checkTags(tags: Readonly<Record<string, string>> | ReadonlyMap<string, string>): Map<string, string> {
  const copy = new Map(tags instanceof Map ? tags : Object.entries(tags));
  for (const [key, value] of copy)
    if (typeof key !== 'string' || typeof value !== 'string')
      throw new TypeError(`tag values must be strings, got ${typeof value} for ${String(key)}`);
  return copy;
}

function resolveTiming(options: SerfOptions): Timing {
  const defaults = lan();
  const timing: Record<string, number> = {};
  for (const key of Object.keys(defaults) as (keyof Timing)[]) {
    const value = options[key] ?? defaults[key];
    const min = timingMinimums[key] ?? 1;
    if (typeof value !== 'number' || !Number.isFinite(value) || value < min)
      throw new TypeError(`${key} must be a number of at least ${min}, got ${String(value)}`);
    timing[key] = value;
  }
  const resolved = timing as unknown as Timing;
  if (resolved.userEventSizeBytes > userEventHardLimitBytes)
    throw new TypeError(
      `userEventSizeBytes must be at most ${userEventHardLimitBytes}, got ${resolved.userEventSizeBytes}`,
    );
  if (resolved.packetBytes > maxPacketBytes)
    throw new TypeError(`packetBytes must be at most ${maxPacketBytes}, got ${resolved.packetBytes}`);
  return resolved;
}

function readKeyring(keyring: SerfOptions['keyring']): Keyring | undefined {
  if (keyring === undefined || keyring instanceof Keyring) return keyring;
  return Keyring.fromBase64(keyring);
}

function readAddress(option: string, text: string, fallbackPort?: number): HostPort {
  const address = parseHostPort(text, fallbackPort);
  if (address === undefined)
    throw new TypeError(
      `${option} must be host:port, such as 127.0.0.1:7946 or [::1]:7946, got ${JSON.stringify(text)}`,
    );
  return address;
}
