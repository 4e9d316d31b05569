import type { ConfChange, ConfState, Message, NodeId, ProposeResult, RawNode, Snapshot, Status } from '#raft';
import { Role } from '#raft';
import { LogDisk } from './disk.ts';
import { Life } from './life.ts';
import type { Answer } from './replica.ts';
import { type Command, encodeCommand, RegisterMachine } from './state-machine.ts';
import type { NodeSettings, NodeWorld } from './world.ts';

const tickMs = 10;

/** A node of the cluster: its disk, and the process that may run on it. */
export class SimNode {
  readonly id: NodeId;
  readonly disk: LogDisk = new LogDisk();
  /** Factor for the duration of this node's ticks. 1 is correct. */
  clockRate = 1;
  readonly #settings: NodeSettings;
  readonly #world: NodeWorld;
  #life: Life | undefined;
  /** The previous process, whose applied state is still needed. */
  #last: Life | undefined;

  /** `initial` is the snapshot at the start of a founder's log. */
  constructor(id: NodeId, settings: NodeSettings, world: NodeWorld, initial: Snapshot | undefined) {
    this.id = id;
    this.#settings = settings;
    this.#world = world;
    if (initial === undefined) return;
    const { term, index } = initial.metadata;
    this.disk.write({ snapshot: initial, hardState: { term, vote: 0, commit: index } });
    this.disk.sync();
  }

  get isUp(): boolean {
    return this.#life !== undefined;
  }

  get isPaused(): boolean {
    return this.#life?.isPaused === true;
  }

  get isLeader(): boolean {
    return this.#life?.core.role === Role.leader;
  }

  /** The state that the process has applied, or had at its end. */
  get machine(): RegisterMachine {
    return (this.#life ?? this.#last)?.replica.machine ?? new RegisterMachine();
  }

  /** The members as of this state. */
  get confState(): ConfState {
    return (this.#life ?? this.#last)?.replica.confState ?? this.disk.initialState().confState;
  }

  status(): Status | undefined {
    return this.#life?.core.status();
  }

  /** Whether its log may contain a membership change after `index`. */
  mayHoldChangeAfter(index: number): boolean {
    const last = this.#life?.status.lastIndex ?? 0;
    return (last > index && last !== this.disk.lastIndex()) || this.disk.hasChangeAfter(index);
  }

  start(): void {
    const { scheduler, note, checkers } = this.#world;
    // The data may only be in the page cache. Sync it before it is used.
    if (this.#settings.mutation !== 'trust-page-cache') this.disk.sync();
    const life = new Life(this, this.#settings, this.#world);
    this.#life = life;
    this.disk.freshSnapshot = () => life.replica.snapshot();
    note(`start ${this.id} applied=${life.replica.machine.applied} last=${this.disk.lastIndex()}`);
    checkers.started(this.id, life.status);
    this.#tick(life, scheduler.between(0, tickMs));
    life.wake();
  }

  /** Simulates a power failure. Unsynced data is lost, except for what has reached the disk by chance. */
  crash(): void {
    this.#end(false);
  }

  /** Ends the process while its machine continues. The next process reads all written data, synced or not. */
  kill(): void {
    this.#end(true);
  }

  #end(isMachineUp: boolean): void {
    const life = this.#life;
    if (life === undefined) return;
    const { scheduler, note, checkers, crashed } = this.#world;
    this.#life = undefined;
    this.#last = life;
    if (!this.#settings.isDurable) this.disk.wipe();
    else if (!isMachineUp) this.disk.crash((count) => scheduler.below(count + 1));
    if (this.#settings.mutation === 'forget-hard-state') this.disk.forgetHardState();
    note(`${isMachineUp ? 'kill' : 'crash'} ${this.id} last=${this.disk.lastIndex()}`);
    crashed();
    checkers.stopped(this.id);
    life.end();
  }

  /** Pauses the process, which does not notice it. */
  pause(durationMs: number): void {
    const life = this.#life;
    if (life === undefined || life.isPaused) return;
    life.pause();
    this.#world.note(`pause ${this.id} ${durationMs.toFixed(1)}ms`);
    life.later(durationMs, () => this.resume());
  }

  resume(): void {
    if (!this.isPaused) return;
    this.#world.note(`resume ${this.id}`);
    this.#life?.resume();
  }

  /** Called for each message to this node. */
  receive(message: Message): void {
    this.#life?.feed((core) => core.step(message));
  }

  /** Calls the core, for example to request a leadership transfer. */
  tell(run: (core: RawNode) => void): void {
    this.#life?.feed(run);
  }

  /** Undefined if the node is down or paused. */
  proposeChange(change: ConfChange): ProposeResult | undefined {
    if (this.#life === undefined || this.#life.isPaused) return undefined;
    const result = this.#life.core.proposeConfChange(change);
    this.#life.wake();
    return result;
  }

  /** Sends a client's write to this node. `done` may never be called. */
  write(command: Command, done: (answer: Answer<boolean>) => void): void {
    const life = this.#life;
    if (life === undefined) {
      done({ status: 'refused' });
      return;
    }
    life.feed((core) => {
      const forget = life.replica.awaitWrite(command, done);
      if (core.propose(encodeCommand(command)).status !== 'dropped') return;
      forget();
      done({ status: 'refused' });
    });
  }

  /** Sends a client's read to this node. `context` must be new. `done` may never be called. */
  read(key: string, context: number, done: (answer: Answer<string>) => void): void {
    const life = this.#life;
    if (life === undefined) {
      done({ status: 'refused' });
      return;
    }
    life.feed((core) => {
      if (this.#settings.mutation === 'read-without-quorum' && this.isLeader) {
        done({ status: 'ok', value: this.machine.read(key) });
        return;
      }
      const forget = life.replica.awaitRead(context, key, done);
      if (core.readIndex(context) === 'requested') return;
      forget();
      done({ status: 'refused' });
    });
  }

  /** Stores a snapshot of the applied state, and removes older entries except for the last `keep`. */
  compact(keep: number): void {
    if (this.#life === undefined || this.#life.isPaused) return;
    const snapshot = this.#life.replica.snapshot();
    const stored = this.disk.storedSnapshot()?.metadata.index ?? 0;
    // Entries must stay until the core knows that they are applied.
    if (snapshot === undefined || snapshot.metadata.index <= stored) return;
    const { index } = snapshot.metadata;
    if (index > this.#life.status.applied) return;
    // This disk keeps its snapshot in the log, so the snapshot cannot overtake the entries.
    if (this.disk.term(index) !== snapshot.metadata.term) return;
    this.#world.note(`compact ${this.id} at ${index} keep ${keep}`);
    this.disk.write({ ownSnapshot: snapshot, compactTo: Math.max(0, index - keep) });
    this.disk.sync();
  }

  #tick(life: Life, delayMs: number): void {
    life.later(delayMs, () => {
      this.#tick(life, tickMs * this.clockRate);
      // Missed timers do not run repeatedly afterwards.
      if (!life.isPaused) life.feed((core) => core.tick());
    });
  }
}
