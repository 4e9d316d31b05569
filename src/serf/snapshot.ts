import { type FileHandle, open, readFile, rename } from 'node:fs/promises';
import type { Clock, Logger } from '#base';
import { inheritOwnership } from '#base/data-directory';
import { syncFile } from '#base/sync-file';
import type { Member } from './core/roster.ts';
import type { ClockTimes } from './core/serf.ts';
import { SerfError } from './errors.ts';
import type { ResolvedOptions } from './options.ts';

/*
 * The file contains lines in the format of the Serf agent, which are appended for each event:
 *
 *     alive: NAME HOST:PORT      not-alive: NAME      clock: N      event-clock: N      query-clock: N      leave
 *
 * Other lines are ignored, including those that start with "#" or "coordinate:".
 */
const flushIntervalMs = 1_000;
const clockCheckMs = 1_000;
/** The file is compacted once it exceeds both this size and `compactBytesPerMember` for each live member. */
const minCompactBytes = 128 * 1024;
const compactBytesPerMember = 256;
/** Maximum number of lines waiting to be written. Beyond this, they are dropped and the whole file is rewritten. */
const maxPendingLines = 65_536;

export interface SnapshotHost {
  readonly clock: Clock;
  /** The current Lamport times. */
  readonly clocks: () => ClockTimes;
  /** The live members, except for this one. */
  readonly alive: () => readonly Member[];
  readonly rejoin: (address: string) => Promise<number>;
  /** The name of this member, which is skipped when rejoining. */
  readonly name: string;
  readonly isRunning: () => boolean;
}

/**
 * Stores the members and clocks in a file. After a restart, the member finds its pool again, and old events are not
 * delivered again.
 */
export class Snapshot {
  readonly #path: string;
  readonly #logger: Logger;
  /** Undefined after a compaction, even a failed one. The next write reopens the file. */
  #file: FileHandle | undefined;
  #fileBytes: number;
  #pendingLines: string[] = [];
  /** The most recent write to the file. Writes are serialized. */
  #lastWrite: Promise<void> = Promise.resolve();
  /** Set when pending lines were dropped. The file is then incomplete, and must be rewritten from the current state. */
  #needsCompaction = false;
  #host: SnapshotHost | undefined;
  #timerCancellers: (() => void)[] = [];
  #recordedClocks: ClockTimes = { member: 0, event: 0, query: 0 };
  #hasLeft = false;
  /** The `host:port` of each member that was alive in the previous run, by name. */
  readonly #previousMembers: ReadonlyMap<string, string>;
  /** The Lamport times that the previous run recorded. They are 0 after a leave, unless `rejoinAfterLeave` is set. */
  readonly clocks: ClockTimes;

  private constructor(path: string, logger: Logger, file: FileHandle, bytes: number, replayed: ReplayedState) {
    this.#path = path;
    this.#logger = logger;
    this.#file = file;
    this.#fileBytes = bytes;
    this.#previousMembers = replayed.alive;
    this.clocks = replayed.clocks;
  }

  /** Opens or creates the file and replays it. Returns undefined if no snapshot path is configured. */
  static async open(options: ResolvedOptions): Promise<Snapshot | undefined> {
    const { snapshotPath: path, rejoinAfterLeave, logger } = options;
    if (path === undefined) return undefined;
    try {
      const text = await readFile(path, 'utf8').catch((error: NodeJS.ErrnoException) => {
        if (error.code === 'ENOENT') return '';
        throw error;
      });
      const file = await open(path, 'a', 0o600);
      await inheritOwnership(path);
      return new Snapshot(path, logger, file, Buffer.byteLength(text), replay(text, rejoinAfterLeave));
    } catch (cause) {
      throw new SerfError('io', `cannot use the snapshot ${path}: ${(cause as Error).message}`, { cause });
    }
  }

  /** Starts recording, and contacts the members from the previous run in turn until a join succeeds. */
  start(host: SnapshotHost): void {
    this.#host = host;
    this.#timerCancellers = [
      host.clock.every(clockCheckMs, () => this.#recordClocks()),
      host.clock.every(flushIntervalMs, () => this.#flush()),
    ];
    this.#rejoin(host).catch((error: Error) =>
      this.#logger.warn({ error: error.message }, 'failed to rejoin the previous pool'),
    );
  }

  recordMemberEvent(type: string, member: Member): void {
    if (type === 'member-join' || type === 'member-update') this.#append(aliveLine(member));
    else if (type === 'member-leave' || type === 'member-failed') this.#append(`not-alive: ${member.name}`);
  }

  /** Called when this member leaves the pool gracefully. The next run rejoins only with `rejoinAfterLeave`. */
  recordLeave(): void {
    this.#recordClocks();
    this.#append('leave');
    this.#hasLeft = true;
  }

  async close(): Promise<void> {
    for (const cancel of this.#timerCancellers) cancel();
    if (!this.#hasLeft) this.#recordClocks();
    this.#flush();
    await this.#lastWrite;
    await this.#closeFile();
  }

  async #closeFile(): Promise<void> {
    const file = this.#file;
    this.#file = undefined;
    await file?.close();
  }

  async #rejoin(host: SnapshotHost): Promise<void> {
    for (const [name, address] of this.#previousMembers) {
      if (!host.isRunning()) return;
      if (name === host.name) continue;
      try {
        await host.rejoin(address);
        this.#logger.info({ name, address }, 'rejoined the previous pool');
        return;
      } catch (error) {
        this.#logger.info(
          { name, address, error: (error as Error).message },
          'failed to reach a previously known member',
        );
      }
    }
  }

  #recordClocks(): void {
    const currentClocks = this.#host?.clocks();
    if (currentClocks === undefined) return;
    // The clocks show the next time, so the last one seen is one less.
    if (currentClocks.member !== this.#recordedClocks.member) this.#append(`clock: ${currentClocks.member - 1}`);
    if (currentClocks.event !== this.#recordedClocks.event) this.#append(`event-clock: ${currentClocks.event - 1}`);
    if (currentClocks.query !== this.#recordedClocks.query) this.#append(`query-clock: ${currentClocks.query - 1}`);
    this.#recordedClocks = currentClocks;
  }

  /** Queues a line for the next flush. Nothing is recorded after this member has left. */
  #append(line: string): void {
    if (this.#hasLeft || !isSingleLine(line)) return;
    if (this.#pendingLines.length >= maxPendingLines) {
      this.#pendingLines = [];
      this.#needsCompaction = true;
    }
    this.#pendingLines.push(`${line}\n`);
  }

  #flush(): void {
    if (this.#pendingLines.length === 0) return;
    const text = this.#pendingLines.join('');
    this.#pendingLines = [];
    this.#lastWrite = this.#lastWrite
      .then(() => this.#write(text))
      .catch((error: Error) => {
        this.#logger.error({ path: this.#path, error: error.message }, 'failed to write the snapshot');
      });
  }

  /** Appends to the file, then compacts it if it is too large or has lost lines. */
  async #write(text: string): Promise<void> {
    this.#file ??= await open(this.#path, 'a', 0o600);
    await this.#file.appendFile(text);
    this.#fileBytes += Buffer.byteLength(text);
    const members = this.#host?.alive() ?? [];
    const limit = Math.max(minCompactBytes, compactBytesPerMember * members.length);
    if ((this.#fileBytes > limit || this.#needsCompaction) && !this.#hasLeft) await this.#compact(members);
  }

  /** Writes the current state to a new file, which then replaces the old one. */
  async #compact(members: readonly Member[]): Promise<void> {
    const { member, event, query } = this.#recordedClocks;
    const lines = [
      ...members.map(aliveLine).filter(isSingleLine),
      `clock: ${member - 1}`,
      `event-clock: ${event - 1}`,
      `query-clock: ${query - 1}`,
    ];
    const text = `${lines.join('\n')}\n`;
    const temporaryPath = `${this.#path}.compact`;
    const temporaryFile = await open(temporaryPath, 'w', 0o600);
    try {
      await temporaryFile.appendFile(text);
      await inheritOwnership(temporaryPath);
      await syncFile(temporaryFile);
    } finally {
      await temporaryFile.close();
    }
    await this.#closeFile();
    await rename(temporaryPath, this.#path);
    this.#fileBytes = Buffer.byteLength(text);
    this.#needsCompaction = false;
  }
}

/** Whether a line is safe to record. A line break in a member's name would be read back as further lines. */
function isSingleLine(line: string): boolean {
  return !line.includes('\n');
}

function aliveLine(member: Member): string {
  const host = member.address.includes(':') ? `[${member.address}]` : member.address;
  return `alive: ${member.name} ${host}:${member.port}`;
}

interface ReplayedState {
  readonly alive: ReadonlyMap<string, string>;
  readonly clocks: ClockTimes;
}

/** Reads the lines in order. Ignores an incomplete last line after a crash. */
export function replay(text: string, rejoinAfterLeave: boolean): ReplayedState {
  const alive = new Map<string, string>();
  const clocks = { member: 0, event: 0, query: 0 };
  const lines = text.split('\n');
  lines.pop();
  for (const line of lines) {
    if (line === 'leave' && !rejoinAfterLeave) {
      alive.clear();
      Object.assign(clocks, { member: 0, event: 0, query: 0 });
      continue;
    }
    const entry = /^(alive|not-alive|clock|event-clock|query-clock): (.*)$/.exec(line);
    if (entry === null) continue;
    const [, kind, value] = entry as unknown as [string, string, string];
    // At most 15 digits, so that the time is a safe integer.
    const time = /^\d{1,15}$/.test(value) ? Number(value) : 0;
    // The address contains no space, but a name can.
    const separator = value.lastIndexOf(' ');
    if (kind === 'alive' && separator > 0) alive.set(value.slice(0, separator), value.slice(separator + 1));
    else if (kind === 'not-alive') alive.delete(value);
    else if (kind === 'clock') clocks.member = Math.max(clocks.member, time);
    else if (kind === 'event-clock') clocks.event = Math.max(clocks.event, time);
    else if (kind === 'query-clock') clocks.query = Math.max(clocks.query, time);
  }
  return { alive, clocks };
}
