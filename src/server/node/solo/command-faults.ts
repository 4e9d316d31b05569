import { type Clock, pause } from '#base';
import { RespError, type RespReply } from '#protocol/commands';

/** An injected fault, which either replaces or delays a command's normal execution. */
export type CommandFault =
  | { readonly kind: 'error'; readonly message: string }
  | { readonly kind: 'delay'; readonly ms: number }
  | { readonly kind: 'disconnect' };

interface PlannedFault {
  readonly fault: CommandFault;
  /** The lowercase name of the command to affect. If undefined, any command matches. */
  readonly command: string | undefined;
  /** How many more commands the fault affects. */
  remaining: number;
}

/** Redis's full error message for each error code. */
const redisErrors: Readonly<Record<string, string>> = {
  LOADING: 'LOADING Redis is loading the dataset in memory',
  READONLY: "READONLY You can't write against a read only replica.",
  BUSY: 'BUSY Redis is busy running a script. You can only call SCRIPT KILL or SHUTDOWN NOSAVE.',
  OOM: "OOM command not allowed when used memory > 'maxmemory'.",
  MASTERDOWN: "MASTERDOWN Link with MASTER is down and replica-serve-stale-data is set to 'no'.",
  CLUSTERDOWN: 'CLUSTERDOWN The cluster is down',
};

/** The faults that a test has injected for upcoming commands. Each command gets the first fault that matches. */
export class CommandFaults {
  readonly #clock: Clock;
  #plannedFaults: PlannedFault[] = [];
  /** Functions that each release a delayed command. */
  readonly #delayReleases = new Set<() => void>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get isPlanned(): boolean {
    return this.#plannedFaults.length > 0;
  }

  /** Plans a fault for the next `count` matching commands. A known error code is expanded to Redis's full message. */
  add(fault: CommandFault, count: number, command?: string): void {
    const resolvedFault =
      fault.kind === 'error' ? { ...fault, message: redisErrors[fault.message] ?? fault.message } : fault;
    this.#plannedFaults.push({ fault: resolvedFault, command: command?.toLowerCase(), remaining: count });
  }

  /** Discards the planned faults, and lets delayed commands run. */
  clear(): void {
    this.#plannedFaults = [];
    for (const release of this.#delayReleases) release();
  }

  /** Runs a command, unless a fault is due. `disconnect` disconnects the client. */
  run(
    name: string,
    execute: () => RespReply | Promise<RespReply>,
    disconnect: () => void,
  ): RespReply | Promise<RespReply> {
    const planned = this.#plannedFaults.find(({ command }) => command === undefined || command === name);
    if (!planned) return execute();
    if (--planned.remaining === 0) this.#plannedFaults.splice(this.#plannedFaults.indexOf(planned), 1);
    const { fault } = planned;
    if (fault.kind === 'error') throw new RespError(fault.message);
    if (fault.kind === 'delay') return this.#delay(fault.ms).then(execute);
    disconnect();
    // The client is gone, so the command never gets a reply.
    return new Promise(() => {});
  }

  async #delay(ms: number): Promise<void> {
    const abortController = new AbortController();
    const release = (): void => abortController.abort();
    this.#delayReleases.add(release);
    await pause(this.#clock, ms, abortController.signal);
    this.#delayReleases.delete(release);
  }
}
