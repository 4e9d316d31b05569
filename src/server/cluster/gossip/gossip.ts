import type { Socket } from 'node:net';
import { join } from 'node:path';
import { type Clock, formatAddress, type Logger } from '#base';
import { type ConflictReport, lan, type Seeker, type SeekOptions, Serf, type SerfStats } from '#serf';
import type { Security } from '../../config/security/security.ts';
import type { ResolvedOptions } from '../../config/settings/options.ts';
import { peerPreface } from '../peers/handshake.ts';

/** The first byte of a TLS connection. */
const tlsByte = 0x16;

/** The part of `Serf` that a node uses. */
export interface Gossip
  extends Pick<
    Serf,
    'address' | 'localMember' | 'member' | 'members' | 'setTags' | 'start' | 'join' | 'leave' | 'forceLeave' | 'stop'
  > {
  seek(addresses: readonly string[], options?: SeekOptions): Pick<Seeker, 'start' | 'stop'>;
  on(event: `member-${'join' | 'update' | 'leave' | 'failed' | 'reap'}` | 'shutdown', listener: () => void): unknown;
  stats(): SerfStats | undefined;
  /** Alternative addresses of this node, in case the advertised address was guessed wrongly. */
  readonly otherAddresses?: readonly string[];
}

export interface GossipContext {
  readonly security: Security;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Whether a restarted node contacts the members that it knew before, even if it had left their pool. */
  readonly rejoinAfterLeave: boolean;
  /** Decides whether this node keeps its name in a conflict with another live node, however the pool votes. */
  readonly keepsName: (conflict: ConflictReport) => boolean;
  /** Accepts peer connections on the gossip port. Undefined if the node has no I/O threads. */
  readonly acceptPeerSocket: ((socket: Socket) => void) | undefined;
}

/** Creates this node's Serf instance without starting it. */
export function makeGossip(
  options: ResolvedOptions,
  { security, clock, logger, keepsName, acceptPeerSocket, rejoinAfterLeave }: GossipContext,
): Serf {
  const { serfAddress, id, inMemory, dataDir, advertise, keyringFile } = options;
  return new Serf({
    ...lan(),
    // A leaving node was already removed from the log's configuration, so it need not wait longer for gossip.
    broadcastTimeoutMs: 1_000,
    leavePropagateDelayMs: 500,
    name: id,
    bind: formatAddress(serfAddress.host, serfAddress.port),
    ...(advertise ? { advertise: formatAddress(advertise.host, advertise.port ?? serfAddress.port) } : {}),
    // A durable node finds its pool again without --join.
    ...(inMemory ? {} : { snapshotPath: join(dataDir, 'serf.snapshot'), rejoinAfterLeave }),
    ...(security.keyring ? { keyring: security.keyring } : {}),
    ...(keyringFile === undefined ? {} : { keyringFile }),
    keepsName,
    // Peer connections share the gossip port. Serf recognizes them by their first byte, and passes them on.
    ...(acceptPeerSocket && {
      guest: { firstBytes: [security.tls ? tlsByte : peerPreface[0]!], accept: acceptPeerSocket },
    }),
    logger,
    clock,
  });
}
