import { canBeFull } from '#store';
import type { Volume, VolumeSpace } from '../log/volume.ts';
import { BackupWarning } from './backup-warning.ts';
import type { CapacityContext } from './capacity-context.ts';
import { FillWarning } from './fill-warning.ts';
import { largestPrefixes } from './key-prefixes.ts';
import { planVolume, type VolumeFacts } from './volume-plan.ts';

/** An increase is announced only once the capacity exceeds this multiple of the announced value. */
const minGrowthFactor = 1.1;

/** The fraction of the capacity that is announced, so that a slight decrease needs no new announcement. */
const announcedShare = 0.97;

const mib = 1_048_576;
const unlimited = Number.POSITIVE_INFINITY;
/** How often a volume with ample space is measured. */
const ampleSpaceIntervalMs = 2_000;

/** Measures the data volume and applies the limits that `planVolume` computes. */
export class VolumeWatch {
  /**
   * The latest `VolumePlan.ceilingBytes`. Undefined before the first measurement, and whenever the previous ceiling
   * still applies.
   */
  ceilingBytes: number | undefined;
  readonly #context: CapacityContext;
  readonly #volume: Volume;
  readonly #warning: FillWarning;
  readonly #backupWarning: BackupWarning;
  #nextMeasureAtMs = Number.NEGATIVE_INFINITY;
  #announcedBytes = unlimited;

  constructor(context: CapacityContext, volume: Volume) {
    this.#context = context;
    this.#volume = volume;
    const warningOptions = {
      ...context,
      largestPrefixes: () => largestPrefixes(context.replica.stateMachine.store),
      limit: 'the space available for them on the data volume',
      remedy: 'expand the volume to at least twice the size of the data',
    };
    this.#warning = new FillWarning(warningOptions, 0);
    this.#backupWarning = new BackupWarning(context.settings, context.logger);
  }

  /**
   * Measures the volume if due, and applies the plan. Call this periodically. See `VolumeFacts` for `floorBytes`. Until
   * the node `isCaughtUp`, its data and limits are outdated, so only the log is limited.
   */
  async poll(floorBytes: number, isCaughtUp = true): Promise<void> {
    const { clock, replica } = this.#context;
    if (clock.monotonicMs() < this.#nextMeasureAtMs) return;
    // Prevent concurrent measurements.
    this.#nextMeasureAtMs = Number.POSITIVE_INFINITY;
    await this.#volume.measure();
    if (replica.serving.phase === 'closed') return;
    const facts = this.#collectFacts(this.#volume.space ?? { freeBytes: unlimited, usableBytes: unlimited });
    const plan = planVolume({ ...facts, floorBytes });
    replica.log.node.limitLog(plan.logBytes);
    if (!isCaughtUp) {
      this.#nextMeasureAtMs = clock.monotonicMs();
      return;
    }
    replica.writes.volume.update(plan.gateBytes);
    this.ceilingBytes = plan.ceilingBytes;
    this.#announce(plan.dataBytes);
    if (this.#volume.space) this.#backupWarning.check(facts.usableBytes, plan.dataBytes < unlimited);
    // A volume that is already too small has its own messages, and stops no writes while a majority has space.
    const isSpareDiskFull = facts.liveBytes > plan.warningBytes && plan.gateBytes === unlimited;
    if (plan.warningBytes < unlimited && !isSpareDiskFull)
      this.#warning.check(facts.liveBytes, plan.warningBytes, replica.writes.volume.refusals);
    const hasAmpleSpace = Math.min(plan.dataBytes, plan.gateBytes) === unlimited;
    this.#nextMeasureAtMs = clock.monotonicMs() + (hasAmpleSpace ? ampleSpaceIntervalMs : 0);
  }

  #collectFacts(space: VolumeSpace): VolumeFacts {
    const { replica, localNode } = this.#context;
    const { store, eviction } = replica.stateMachine;
    const { liveBytes, maxBytes } = store.stats();
    const announcements = localNode.announcements();
    const voterBytes = replica.log.status().confState.voters.map((id) => {
      const diskMib = announcements.get(id)?.diskMib;
      return diskMib === undefined ? unlimited : mib * diskMib;
    });
    return {
      ...space,
      segmentBytes: this.#volume.segmentBytes,
      liveBytes,
      keptBytes: canBeFull(eviction) ? undefined : store.keptBytes(),
      maxBytes,
      voterBytes,
      hasDemand: replica.writes.volume.hasDemand,
    };
  }

  /** Announces the volume's capacity. Small changes are skipped, because each is gossiped to all members. */
  #announce(bytes: number): void {
    if (bytes >= this.#announcedBytes && bytes <= minGrowthFactor * this.#announcedBytes + mib) return;
    this.#announcedBytes = announcedShare * bytes;
    this.#context.localNode.announce({
      diskMib: bytes < unlimited ? Math.floor(this.#announcedBytes / mib) : undefined,
    });
  }
}
