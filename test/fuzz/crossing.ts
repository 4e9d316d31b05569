import { inTime, systemClock } from '#base';
import type { Counts } from './comparison.ts';
import { Connection, ConnectionError } from './connection.ts';
import { crossingCaseOf } from './crossing-cases.ts';
import { CrossingClient } from './crossing-client.ts';
import { type Place, Servers } from './crossing-places.ts';
import { Finding } from './finding.ts';

/** A case that takes longer has lost a reply or a message. It is long enough for a busy machine. */
const maxCaseMs = 180_000;
/** Memory that was given back, as MONITOR prints it. */
const overwritten = '\\xdb'.repeat(8);

export interface CrossingOptions {
  /** The file of the command `dcache`. Default: the built one. */
  readonly program?: string | undefined;
  /** Whether the reference is a solo node. Default: only if there is no Redis. */
  readonly isSolo?: boolean;
}

/** Crosses features: several clients send pipelines at once, and each must get the replies that it would get alone from Redis. */
export class CrossingSearch {
  readonly #counts: Counts;
  readonly #options: CrossingOptions;
  readonly #servers: Servers;
  #referencePort: number | undefined;

  constructor(counts: Counts, options: CrossingOptions = {}) {
    this.#counts = counts;
    this.#options = options;
    this.#servers = new Servers(options.program);
  }

  /** Returns a report if a check fails. The seed decides what is sent, but not how the clients interleave. */
  async run(seed: number, place: Place): Promise<string | undefined> {
    const { clients: plans, hasMonitor } = crossingCaseOf(seed);
    this.#referencePort ??= await this.#servers.startReference(this.#options.isSolo);
    const target = await this.#servers.targetOf(place);
    for (const port of [target.port, this.#referencePort]) await new Connection(port).finish([['FLUSHALL']]);
    for (const { batches } of plans.flatMap(({ bursts }) => bursts))
      for (const { commands } of batches) this.#counts.commands += commands.length;
    const clients = plans.map((plan) => new CrossingClient(plan, target, this.#referencePort!, this.#counts));
    const monitor = hasMonitor ? new Connection(target.port) : undefined;
    try {
      const done = Promise.all(clients.map((client) => client.run())).then(() => monitor?.close());
      const late = (): Finding => new Finding('no reply', `none within ${maxCaseMs} ms`);
      await inTime(systemClock, maxCaseMs, Promise.all([done, monitor && watch(monitor)]), late);
      await target.converged?.();
      return undefined;
    } catch (error) {
      const check = error instanceof Finding ? error.check : 'connection';
      return `seed ${seed} fails the check "${check}" at the place "${place}": ${(error as Error).message}\n`;
    } finally {
      for (const one of [...clients, monitor]) one?.close();
    }
  }

  stop(): Promise<void> {
    return this.#servers.stop();
  }
}

/** Checks the lines of MONITOR until its connection ends. */
async function watch(monitor: Connection): Promise<void> {
  try {
    for (let line = await monitor.send(['MONITOR']); ; line = await monitor.read())
      if (line.text?.includes(overwritten)) throw new Finding('reply', `MONITOR shows ${line.text.slice(0, 200)}`);
  } catch (error) {
    if (!(error instanceof ConnectionError)) throw error;
  }
}
