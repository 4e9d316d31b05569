import { settingName } from '@dcache/base';
import { canBeFull } from '@dcache/store';
import type { Group } from '../group/group.js';
import { largeVolumeBytes, maxDataBytes, maxLogBytes, measureVolume, type Volume } from '../log/volume.js';
import type { LocalNode } from '../members/local-node.js';
import { memberTags } from '../members/member-tags.js';
import { FillWarning } from '../observe/fill-warning.js';
import { largestPrefixes } from '../observe/key-prefixes.js';
import type { ClusterNode } from './cluster-node.js';
import type { NodeContext } from './node-context.js';

const mib = 1_048_576;
const unlimited = Number.POSITIVE_INFINITY;
/** Interval of the measurements of a volume with ample space, in milliseconds. */
const ampleMs = 2_000;

/** Compares the data with the memory limit and the volume. It warns, and keeps the log and the data within the volume. */
export class CapacityWatch {
  readonly #group: Group;
  readonly #localNode: LocalNode;
  readonly #clock: NodeContext['clock'];
  readonly #memory: FillWarning;
  readonly #disk: FillWarning;
  #last: Volume | undefined;
  #nextMs = Number.NEGATIVE_INFINITY;
  #announcedBytes = unlimited;

  /** Create it when the node has applied its log, so that it reports no refusals of the past. */
  constructor({ clock, logger, settings }: NodeContext, { group, localNode, storedOptions }: ClusterNode) {
    this.#group = group;
    this.#localNode = localNode;
    this.#clock = clock;
    const common = { clock, logger, largestPrefixes: () => largestPrefixes(group.stateMachine.store) };
    const option = settings.followsOptions ? `${settingName('max-bytes')}, a larger container or ` : '';
    const isLowered = storedOptions.maxBytes < settings.maxBytes;
    const first = isLowered
      ? 'enlarge the volume of the data directory, which limits the default, and restart or '
      : '';
    const remedy = `${first}raise the limit with ${isLowered ? '' : option}CONFIG SET maxmemory`;
    this.#memory = new FillWarning({ ...common, limit: 'the memory limit', remedy }, group.stateMachine.refusals);
    const limit = 'the disk space for them on the volume of the data directory';
    this.#disk = new FillWarning({ ...common, limit, remedy: 'enlarge the volume: it must hold them twice' }, 0);
  }

  /** Call it periodically. */
  check(): void {
    const { store, eviction, refusals } = this.#group.stateMachine;
    const { maxBytes, liveBytes } = store.stats();
    if (canBeFull(eviction)) this.#memory.check(store.keptBytes(), maxBytes, refusals);
    const { sizes, dataDir } = this.#localNode.openLog;
    if (!sizes || this.#clock.monotonicMs() < this.#nextMs) return;
    this.#nextMs = unlimited;
    const ampleBytes = 2 * liveBytes + 2 * largeVolumeBytes;
    void measureVolume(dataDir, ampleBytes).then((volume) => {
      const isAmple = !volume || volume.freeBytes > ampleBytes;
      if (this.#group.requests.state === 'closed') return;
      this.#measured(isAmple ? undefined : volume, sizes.segmentBytes);
      this.#nextMs = this.#clock.monotonicMs() + (isAmple ? ampleMs : 0);
    });
  }

  #measured(volume: Volume | undefined, segmentBytes: number): void {
    const { stateMachine, log, volume: gate } = this.#group;
    const { liveBytes, maxBytes } = stateMachine.store.stats();
    // A measurement is too low if the log removes a file during it.
    const usableBytes = Math.max(volume?.usableBytes ?? unlimited, this.#last?.usableBytes ?? 0);
    const freeBytes = Math.max(volume?.freeBytes ?? unlimited, this.#last?.freeBytes ?? 0);
    this.#last = volume;
    const ownBytes = maxDataBytes(usableBytes, segmentBytes);
    log.node.limitLog(maxLogBytes(usableBytes, segmentBytes, liveBytes));
    this.#announce(ownBytes);
    const { voters } = log.status().confState;
    // If writes outpace a snapshot, they must not take its space.
    const allowedBytes = voters.length > 1 ? this.#ofMajority(voters) : Math.min(ownBytes, freeBytes);
    // Below the memory limit, a cache must be able to evict instead.
    const binding = (bytes: number): number => (bytes >= Math.max(maxBytes, liveBytes) ? unlimited : bytes);
    gate.update(binding(allowedBytes));
    const shownBytes = binding(Math.min(ownBytes, allowedBytes));
    if (shownBytes < unlimited) this.#disk.check(liveBytes, shownBytes, gate.refusals);
  }

  /** Each change is a message to all members, so small ones are left out. */
  #announce(bytes: number): void {
    if (bytes >= this.#announcedBytes && bytes <= 1.1 * this.#announcedBytes + mib) return;
    this.#announcedBytes = 0.97 * bytes;
    this.#localNode.announceLimit('diskMib', bytes < unlimited ? Math.floor(this.#announcedBytes / mib) : undefined);
  }

  /** One small volume must not stop a cluster. */
  #ofMajority(voters: readonly number[]): number {
    const limits = this.#localNode.serf
      .members()
      .filter(({ tags }) => tags.has(memberTags.diskMib) && voters.includes(Number(tags.get(memberTags.raftId))))
      .map(({ tags }) => mib * Number(tags.get(memberTags.diskMib)))
      .filter(Number.isFinite)
      .sort((one, other) => one - other);
    return limits[Math.floor((voters.length - 1) / 2)] ?? unlimited;
  }
}
