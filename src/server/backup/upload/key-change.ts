import type { Archive, Head } from '#backup';
import { type Clock, type Logger, settingName } from '#base';
import { announcementOf } from '../../cluster/gossip/announcement.ts';
import type { LocalNode } from '../../cluster/local-node.ts';
import type { Replica } from '../../replica/replica.ts';
import type { Timing } from '../timing.ts';

interface Context {
  readonly archive: Archive;
  readonly replica: Replica;
  readonly localNode: LocalNode;
  readonly timing: Timing;
  readonly clock: Clock;
  readonly logger: Logger;
}

/**
 * Decides when the leader switches to its first configured encryption key. An instance that cannot read the last record
 * stops serving, so every member and standby must be known to have that key (docs/design/backup.md#encryption).
 */
export class KeyChange {
  readonly #context: Context;
  /**
   * Until this time, there may be a standby that has not sent its first probe. A probe is the `standby` object in the
   * backup, with which a standby tests whether the writer is alive. It also lists the keys that the standby has.
   */
  #standbyExpectedUntilMs = Number.NEGATIVE_INFINITY;
  #lastReportedNode: string | undefined;

  constructor(context: Context) {
    this.#context = context;
  }

  /** Delays the key change. Call this after claiming the backup if the previous writer's nodes may still be running. */
  expectStandby(): void {
    this.#standbyExpectedUntilMs = this.#context.clock.monotonicMs() + this.#context.timing.takeoverMs;
  }

  /**
   * Returns whether the next record should use the new key, and logs which node is preventing the change. Never
   * rejects, because uploads can continue with the current key.
   */
  async checkDue({ keyId }: Head): Promise<boolean> {
    const { archive, clock, logger } = this.#context;
    if (keyId === archive.keys.encryptionKey?.id) return false;
    // Nodes announce their keys by label. The first label is that of the key to switch to.
    const label = archive.keys.labels![0]!;
    // The result is undefined if no standby is probing, and null if the request failed.
    const standbyKeys = await archive.keyLabelsOf('standby').catch(() => null);
    if (standbyKeys === null) return false;
    // The standby's probe lists its keys, so there is no need to wait for it any longer.
    if (standbyKeys) this.#standbyExpectedUntilMs = Number.NEGATIVE_INFINITY;
    const nodeWithoutKey = standbyKeys?.includes(label) === false ? 'a standby' : this.#describeMemberWithout(label);
    if (nodeWithoutKey && nodeWithoutKey !== this.#lastReportedNode)
      logger.warn(
        {},
        `the backup ${keyId ? `still uses key ${keyId}` : 'is still unencrypted'}, because ${nodeWithoutKey} may not have ` +
          `this node's first ${settingName('backup-key')}; that key takes effect once all instances have it`,
      );
    this.#lastReportedNode = nodeWithoutKey;
    return !nodeWithoutKey && clock.monotonicMs() >= this.#standbyExpectedUntilMs;
  }

  /**
   * Finds a node without the key. This includes failed members, which may return, and nodes that may be about to join.
   */
  #describeMemberWithout(label: string): string | undefined {
    const { replica, localNode } = this.#context;
    const announcements = localNode.announcements();
    const alive = localNode.serf.members().filter(({ status }) => status === 'alive');
    const ids = [...replica.log.otherMemberIds(), ...alive.flatMap((member) => announcementOf(member).raftId ?? [])];
    const id = ids.find(
      (candidate) => candidate !== replica.log.id && !announcements.get(candidate)?.backupKeys?.includes(label),
    );
    return id === undefined ? undefined : `node ${replica.nameOf(id) ?? id}`;
  }
}
