import { type Clock, pause } from '#base';
import type { Serf } from '#serf';

/** How long a node waits for a peer that has accepted the connection: its process exists, but is busy or paused. */
export const slowPeerTimeoutMs = 60_000;
/** How long a former member may take to accept a connection. */
const connectTimeoutMs = 1_000;
/** How long a former member may take to become a member again after its reply. */
const rejoinTimeoutMs = 1_000;
const pollMs = 20;

/**
 * How long former addresses are remembered. A deployment restarts a node within this time, while later the address may
 * belong to another application.
 */
const addressRetentionMs = 3_600_000;
const maxAddresses = 64;

/** The addresses of members that have left or failed. A restarted node may listen there without knowing any peer. */
export class FormerMembers {
  readonly #clock: Clock;
  /** When each address was lost, oldest first. */
  readonly #goneAtMs = new Map<string, number>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  add(address: string): void {
    this.#goneAtMs.delete(address);
    this.#goneAtMs.set(address, this.#clock.monotonicMs());
    if (this.#goneAtMs.size > maxAddresses) this.#goneAtMs.delete(this.#goneAtMs.keys().next().value!);
  }

  get addresses(): string[] {
    const sinceMs = this.#clock.monotonicMs() - addressRetentionMs;
    return [...this.#goneAtMs].flatMap(([address, atMs]) => (atMs > sinceMs ? [address] : []));
  }
}

/**
 * Tries to join the node at each address once. A node that gossip has declared dead must refute that before it becomes
 * a member again. The search therefore also waits briefly while a node that replied is still not a member, as reported
 * by `isMissing`. `checksPool` verifies that a node belongs to this application before joining it (`own-pool.ts`).
 */
export async function searchOnce(
  serf: Serf,
  clock: Clock,
  addresses: readonly string[],
  { isMissing, checksPool }: { readonly isMissing: (address: string) => boolean; readonly checksPool: boolean },
): Promise<void> {
  const respondingAddresses: string[] = [];
  await new Promise<void>((resolve) => {
    const seeker = serf.seek(addresses, {
      tryMs: connectTimeoutMs,
      slowMs: slowPeerTimeoutMs,
      checksPool,
      onFound: (address, who) => {
        if (who === 'other') respondingAddresses.push(address);
      },
      onAllTried: () => {
        seeker.stop();
        resolve();
      },
    });
    void seeker.start();
  });
  for (let waitedMs = 0; waitedMs < rejoinTimeoutMs && respondingAddresses.some(isMissing); waitedMs += pollMs)
    await pause(clock, pollMs);
}
