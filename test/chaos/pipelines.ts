import { connect, type Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Random } from '#base';
import { Callers, Line } from '#sim';
import type { Machine } from './machine.ts';
import { faultOfMessages } from './publisher.ts';

/** Longer than a node takes for all parts of a pipeline. */
const patienceMs = 20_000;
/** A command that is sent less than this before the error of an earlier one arrives can belong to the next pipeline. */
const travelMs = 1_000;
const now = (): number => performance.now();

/**
 * On each node, callers share a connection and do not wait for each other. Other clients use the same keys through any node.
 * Publishers compare their messages with their writes.
 */
export class Pipelines {
  count = 0;
  /** The comparisons of a message with a value, by what was sent first. */
  readonly compared: Record<'write' | 'message', number> = { write: 0, message: 0 };
  /** The time at which the cluster has recovered from the last fault. Undefined during a fault. */
  calmSinceMs: number | undefined;
  readonly #machines: readonly Machine[];
  readonly #random: Random;
  readonly #nearKey: () => string;
  readonly #clients: Promise<void>[] = [];
  readonly #sockets = new Set<Socket>();
  readonly #lossesMs: number[] = [];
  readonly #faults: { readonly message: string; readonly sinceMs: number; readonly untilMs: number }[] = [];
  #names = 0;
  #isStopped = false;

  /** `nearKey` returns a key that a near cache may have. */
  constructor(machines: readonly Machine[], random: Random, nearKey: () => string) {
    this.#machines = machines;
    this.#random = random;
    this.#nearKey = nearKey;
  }

  start(): void {
    for (const machine of this.#machines) this.#clients.push(this.#work(machine));
    this.#clients.push(this.#publish());
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    for (const socket of this.#sockets) socket.destroy();
    await Promise.all(this.#clients);
  }

  /** Call it when the cluster has lost its data. A pipeline of that time has lost its first writes. */
  lose(): void {
    this.#lossesMs.push(now());
  }

  /** Returns the first fault. */
  judge(): string | undefined {
    return this.#faults.find(
      ({ sinceMs, untilMs }) => !this.#lossesMs.some((ms) => ms > sinceMs - patienceMs && ms < untilMs + patienceMs),
    )?.message;
  }

  async #work(machine: Machine): Promise<void> {
    const checks: Promise<void>[] = [];
    while (!this.#isStopped) {
      const callers = new Callers({
        name: `pipeline${++this.#names}`,
        random: this.#random,
        now,
        travelTime: travelMs,
        // The TTL is longer, so the key keeps its revision.
        slowWrite: () => ['EXPIRE', this.#nearKey(), '1', 'GT'],
      });
      const sinceMs = now();
      const asides: Promise<unknown>[] = [];
      const isOpen = await this.#talk(machine, callers.line, async (socket) => {
        const gapMs = [2, 5, 20][this.#random.below(3)]!;
        while (callers.hasMore && !socket.destroyed) {
          socket.write(callers.next());
          if (this.#random.below(8) === 0) asides.push(this.#aside(callers));
          // Some commands are sent while a leader is elected.
          await sleep(this.#random.below(!callers.line.isAnswered && this.#random.below(40) === 0 ? 1_500 : gapMs));
        }
      });
      if (isOpen) checks.push(this.#check(callers, asides, sinceMs));
      else await sleep(100);
    }
    await Promise.all(checks);
  }

  async #publish(): Promise<void> {
    const checks: Promise<void>[] = [];
    for (; !this.#isStopped; await sleep(150)) {
      const [from, to] = [this.#any(), this.#any()];
      if (from.isClosing || to.isClosing) continue;
      const sinceMs = now();
      const fault = faultOfMessages({
        key: `told${++this.#names}`,
        from: from.rpcAddress,
        to: to.rpcAddress,
        random: this.#random,
        calmMs: () => (this.calmSinceMs === undefined ? 0 : now() - this.calmSinceMs),
        onCheck: (first) => this.compared[first]++,
      });
      checks.push(fault.then((message) => this.#note(message, sinceMs)));
    }
    await Promise.all(checks);
  }

  #note(message: string | undefined, sinceMs: number): void {
    if (message !== undefined) this.#faults.push({ message, sinceMs, untilMs: now() });
  }

  /** A machine whose node runs, if there is one. */
  #any(): Machine {
    const running = this.#machines.filter(({ isRunning }) => isRunning);
    return running[this.#random.below(running.length || 1)] ?? this.#machines[0]!;
  }

  async #check(callers: Callers, asides: readonly Promise<unknown>[], sinceMs: number): Promise<void> {
    await Promise.all(asides);
    callers.stop();
    await this.#aside(callers);
    while (!callers.hasLastRead && !this.#isStopped) await sleep(500).then(() => this.#aside(callers));
    this.#note(callers.judge(), sinceMs);
    if (callers.hasLastRead) this.count++;
  }

  #aside(callers: Callers): Promise<unknown> {
    const line = new Line(now);
    return this.#talk(this.#any(), line, async (socket) => void socket.write(callers.aside(line)));
  }

  /** Connects, calls `send`, and waits for the replies. Resolves with whether there was a connection. */
  async #talk(machine: Machine, line: Line, send: (socket: Socket) => Promise<void>): Promise<boolean> {
    if (this.#isStopped || machine.isClosing) return false;
    const [host, port] = machine.rpcAddress.split(':');
    const socket = connect({ host: host!, port: Number(port), noDelay: true, timeout: patienceMs });
    let [isOpen, isSent] = [false, false];
    const endIfDone = (): void => void (isSent && line.isAnswered && socket.destroy());
    this.#sockets.add(socket);
    socket.on('error', () => {}).on('timeout', () => socket.destroy());
    socket.on('data', (chunk: Buffer) => {
      line.receive(chunk);
      endIfDone();
    });
    socket.on('connect', async () => {
      isOpen = true;
      await send(socket);
      isSent = true;
      endIfDone();
    });
    await new Promise((resolve) => socket.on('close', resolve));
    this.#sockets.delete(socket);
    return isOpen;
  }
}
