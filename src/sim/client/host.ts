import { syncBuiltinESMExports } from 'node:module';
import net from 'node:net';
import { type Clock, realClock, realTimers } from '#base';
import type { Scheduler } from '../scheduler.ts';
import { Gate } from './gate.ts';

/**
 * The application's process. The client deliberately uses the real clock and real sockets, so this class replaces them
 * for the whole process until you call `restore`. Only one can exist at a time.
 */
export class Host {
  readonly sockets: Gate = new Gate();
  /** The number of the client's timers that have fired. */
  timerCount = 0;
  readonly #timers = new Gate();
  readonly #restorers: (() => void)[] = [];

  constructor(scheduler: Scheduler, connect: (port: number) => net.Socket) {
    const clock = virtualClock(scheduler, (run) => {
      this.timerCount++;
      this.#timers.pass(run);
    });
    const clear = (timer?: Timer): void => timer?.cancel();
    this.#replace(realClock, clock);
    this.#replace(realTimers, {
      setTimeout: (run: () => void, ms: number) => toTimer(clock.after(ms, run)),
      setInterval: (run: () => void, ms: number) => toTimer(clock.every(ms, run)),
      setImmediate: (run: () => void) => toTimer(scheduler.after(0, run)),
      clearTimeout: clear,
      clearInterval: clear,
      clearImmediate: clear,
    });
    this.#replace(Math, { random: () => scheduler.random.next() });
    this.#replace(net, { connect: ({ port }: { port: number }) => connect(port) });
    syncBuiltinESMExports();
  }

  pause(): void {
    this.#timers.close();
    this.sockets.close();
  }

  /** As in Node.js, the due timers run before the sockets are read. */
  resume(): void {
    this.#timers.open();
    this.sockets.open();
  }

  restore(): void {
    for (const restore of this.#restorers) restore();
    syncBuiltinESMExports();
  }

  #replace(owner: object, members: object): void {
    const originals = Object.fromEntries(Object.keys(members).map((name) => [name, Reflect.get(owner, name)]));
    this.#restorers.push(() => Object.assign(owner, originals));
    Object.assign(owner, members);
  }
}

/** A clock in virtual time. `fire` receives the callback of each due timer, and may delay it. */
export function virtualClock(scheduler: Scheduler, fire: (run: () => void) => void): Clock {
  const after: Clock['after'] = (delayMs, run) => {
    let isCancelled = false;
    const cancel = scheduler.after(Math.max(1, delayMs), () => fire(() => isCancelled || run()));
    return () => {
      isCancelled = true;
      cancel();
    };
  };
  const every: Clock['every'] = (intervalMs, run) => {
    const repeat = (): void => {
      cancel = after(intervalMs, repeat);
      run();
    };
    let cancel = after(intervalMs, repeat);
    return () => cancel();
  };
  return { monotonicMs: () => scheduler.nowMs, wallMs: () => scheduler.nowMs, after, every };
}

interface Timer {
  cancel(): void;
  unref(): Timer;
}

function toTimer(cancel: () => void): Timer {
  const timer = { cancel, unref: () => timer };
  return timer;
}
