import { equalBytes } from '#base';
import { type Command, CommandType, commandBytes, DcacheError, librariesKey } from '#protocol/commands';
import { type CacheStateMachine, mayGrow } from '#state';

/**
 * A transaction or script may exceed the limit by this much if it has `mayExceed` set or its first write adds no data.
 * This lets job queue workers finish and remove jobs on a full volume.
 */
const slackBytes = 1_048_576;
/** Ordinary writes fail if less than this much space remains. */
const minFreeBytes = 1_024;

/**
 * Rejects writes that add data when disk space is running out. It does so early enough that the next snapshot fits and
 * deletes always work. Runs on the leader.
 */
export class VolumeGate {
  /** The largest state for which a majority of the voters has disk space. */
  maxBytes: number = Number.POSITIVE_INFINITY;
  /** Number of writes rejected so far. */
  refusals = 0;
  /** Whether a client has tried to add data since the last `update`. */
  hasDemand = false;
  readonly #state: Pick<CacheStateMachine, 'store' | 'sizeBytes' | 'revision'>;
  /** The growth admitted since the last applied write, for example within the current batch. */
  #admittedBytes = 0;
  #lastSeenRevision = 0;
  /** The number of bytes that the last rejected write would have added. Reset once `isFull` becomes false. */
  #rejectedBytes = 0;

  constructor(state: Pick<CacheStateMachine, 'store' | 'sizeBytes' | 'revision'>) {
    this.#state = state;
  }

  /** Whether ordinary writes are being rejected. Rejecting one huge value does not by itself count as full. */
  get isFull(): boolean {
    const neededBytes = Math.max(minFreeBytes, Math.min(this.#rejectedBytes, slackBytes));
    return this.maxBytes - this.#state.sizeBytes < neededBytes;
  }

  /** Sets the current limit, and clears the demand and reservations since the last call. Call this periodically. */
  update(maxBytes: number): void {
    this.maxBytes = maxBytes;
    if (!this.isFull) this.#rejectedBytes = 0;
    this.hasDemand = false;
    this.#admittedBytes = 0;
  }

  /**
   * Reserves space for the data that a command adds, and sets `hasDemand`. Throws a `DcacheError` with the code
   * `disk-full` if the command would grow the state beyond the limit.
   */
  check(command: Command): void {
    const { sizeBytes, revision } = this.#state;
    if (revision !== this.#lastSeenRevision) this.#admittedBytes = 0;
    this.#lastSeenRevision = revision;
    const growthBytes = this.#growthOf(command);
    if (growthBytes <= 0 || isStoredSetting(command)) return;
    this.hasDemand = true;
    const hasSlack =
      command.type === CommandType.transaction &&
      command.atomic &&
      (command.atomic.mayExceed || !mayGrow(command.writes[0]!));
    if (sizeBytes + this.#admittedBytes + growthBytes <= this.maxBytes + (hasSlack ? slackBytes : 0)) {
      this.#admittedBytes += growthBytes;
      return;
    }
    this.refusals++;
    this.#rejectedBytes = growthBytes;
    throw new DcacheError(
      'disk-full',
      'the data volume has no space for more data; nothing was done; delete keys or expand the volume',
    );
  }

  /**
   * Whether these commands may use the last remaining space on a full disk. None of them may add data, and they must do
   * more than record reads with `touch`.
   */
  freesSpace(commands: readonly Command[]): boolean {
    return (
      commands.some(({ type }) => type !== CommandType.touch) &&
      commands.every((command) => this.#growthOf(command) <= 0)
    );
  }

  /** Estimates the bytes that a command adds. Replacing a value counts as growth, as it does when Redis is full. */
  #growthOf(command: Command): number {
    if (command.type === CommandType.transaction)
      return command.writes.reduce((sum, write) => sum + this.#growthOf(write), 0);
    if (command.type === CommandType.delete) return -this.#state.store.sizeOf(command.key);
    return mayGrow(command) ? commandBytes(command) : 0;
  }
}

/** Whether a command writes the stored settings. These are exempt, so that the memory limit can still be lowered. */
function isStoredSetting(command: Command): boolean {
  if (command.type !== CommandType.transaction || !command.atomic?.mayExceed) return false;
  return command.writes.every((write) => write.type === CommandType.set && equalBytes(write.key, librariesKey));
}
