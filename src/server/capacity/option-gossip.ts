import { hostLimits } from '#base';
import { announcementOf } from '../cluster/gossip/announcement.ts';
import type { CapacityContext } from './capacity-context.ts';
import { type SettingValues, settingNames } from './option-record.ts';
import { establishedAfterMs, type MemberOptions } from './settings-rule.ts';
import { defaultBytesFor } from './volume-plan.ts';

/** A new default limit is announced only if the volume allows more than this multiple of the current default. */
const minGrowthFactor = 1.25;

const mib = 1_048_576;
/** The default memory limit on a large host. */
export const fullDefaultBytes: number = 1_024 * mib;

/** Announces the options and the default memory limit of this node, and reads those of the other members. */
export class OptionGossip {
  readonly options: SettingValues;
  /** The default memory limit that fits this host and its volume. Set by `announce`. */
  defaultBytes = 0;
  readonly #context: CapacityContext;
  /** When this node first saw each member, by Raft ID. */
  readonly #firstSeenAtMs = new Map<number, number>();

  constructor(context: CapacityContext) {
    const { asked, notifyKeyspaceEvents } = context.settings;
    this.#context = context;
    this.options = {
      eviction: asked.eviction,
      maxmemory: asked.maxBytes?.toString(),
      'notify-keyspace-events': [...new Set(notifyKeyspaceEvents)].join('') || undefined,
      'latency-monitor-threshold': asked.slowRequestMs?.toString(),
    };
  }

  /**
   * Publishes this node's options and default limit. Call this before the node becomes a member, and periodically
   * afterwards, because the default rises if the volume grows.
   */
  announce(): void {
    const { localNode } = this.#context;
    const { volume } = localNode.openLog;
    const hostBytes = hostLimits().defaultDataBytes;
    const volumeBytes = volume?.space ? defaultBytesFor(volume.space.usableBytes, volume.segmentBytes) : hostBytes;
    // After the first call, announce again only if the volume capped the default and has grown substantially.
    if (this.defaultBytes === hostBytes || volumeBytes <= minGrowthFactor * this.defaultBytes) return;
    this.defaultBytes = Math.min(hostBytes, volumeBytes);
    localNode.announce({
      options: settingNames.map((name) => this.options[name] ?? ''),
      defaultMib: this.defaultBytes < fullDefaultBytes ? this.defaultBytes / mib : undefined,
    });
  }

  /**
   * Returns the options of this node and of the other Raft members, and records when each member's options were first
   * seen. An entry in `others` is undefined if that member has not announced its options.
   */
  pollMembers(): { readonly own: MemberOptions; readonly others: readonly (MemberOptions | undefined)[] } {
    const { replica, localNode } = this.#context;
    const ids = replica.log.otherMemberIds();
    for (const id of this.#firstSeenAtMs.keys())
      if (id !== replica.log.id && !ids.includes(id)) this.#firstSeenAtMs.delete(id);
    const membersByRaftId = new Map(localNode.serf.members().map((member) => [announcementOf(member).raftId, member]));
    const others = ids.map((id): MemberOptions | undefined => {
      const member = membersByRaftId.get(id);
      const { options: values, defaultMib = 0 } = member ? announcementOf(member) : {};
      const defaultBytes = mib * defaultMib;
      if (!values) return undefined;
      return {
        options: Object.fromEntries(settingNames.map((name, at) => [name, values[at] || undefined])),
        // A member announces its default only if it is below the full default.
        defaultBytes: Number.isSafeInteger(defaultBytes) && defaultBytes >= mib ? defaultBytes : fullDefaultBytes,
        isEstablished: this.#checkEstablished(id),
        hasFailed: member?.status !== 'alive',
      };
    });
    const { options, defaultBytes } = this;
    return { own: { options, defaultBytes, isEstablished: this.#checkEstablished(replica.log.id) }, others };
  }

  /** Returns the limit that each other live member forces with `--apply-max-bytes`, or NaN if it forces none. */
  forcedLimits(): number[] {
    const { localNode } = this.#context;
    return localNode
      .membersOf(localNode.openLog.cluster)
      .map((member) => announcementOf(member).forcedMaxBytes ?? Number.NaN);
  }

  /** Returns whether a member has been known for at least `establishedAfterMs`. The first call starts that period. */
  #checkEstablished(id: number): boolean {
    const nowMs = this.#context.clock.monotonicMs();
    if (!this.#firstSeenAtMs.has(id)) this.#firstSeenAtMs.set(id, nowMs);
    return nowMs - this.#firstSeenAtMs.get(id)! >= establishedAfterMs;
  }
}
