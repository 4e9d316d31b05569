import { AttemptError, cancellationError, type ServerLink, type Servers, toFailure } from '#client/simulation';
import type { GrpcMethod } from '#protocol';
import type { VirtualProcess } from '../platform/process.ts';
import type { NodeCalls, SimulatedNode } from '../platform/simulated-node.ts';
import { addressOf } from './layout.ts';
import type { CallTarget } from './streams.ts';
import { delayMs, type ServiceError, Streams, type StreamWorld } from './streams.ts';

export interface CallWorld extends StreamWorld {
  members(): readonly CallTarget[];
  counted(what: string): void;
}

const maxAttempts = 4;

/**
 * Connects a client to the nodes in virtual time, in place of `Caller`. Messages are encoded like on the network and
 * processed by the handlers of the node. Only the connections and the selection of a node are simulated.
 */
export class ClientCalls implements Servers {
  isClosed = false;
  readonly #world: CallWorld;
  readonly #process: VirtualProcess;
  readonly #streams: Streams;
  #offlineUntilMs = 0;

  constructor(world: CallWorld, process: VirtualProcess) {
    this.#world = world;
    this.#process = process;
    this.#streams = new Streams(world, process, () => this.#isOffline);
    process.onEnd(() => {
      this.isClosed = true;
    });
  }

  limit({ signal }: { readonly signal?: AbortSignal | undefined }): ReturnType<Servers['limit']> {
    return { deadlineMs: Number.POSITIVE_INFINITY, timeoutMs: Number.POSITIVE_INFINITY, signal, needsLeader: true };
  }

  /** Random numbers from outside would make the run different each time, so the duration is selected here. */
  pause(): Promise<void> {
    return this.sleep(this.#world.scheduler.between(25, 1_000));
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => void this.#world.scheduler.after(ms, () => this.#process.post(resolve)));
  }

  async reach(): Promise<ServerLink> {
    await this.sleep(delayMs(this.#world));
    return this.#linkTo(this.#pick());
  }

  /** Returns a node that some node considers the leader. */
  async reachLeader(): Promise<ServerLink> {
    await this.sleep(delayMs(this.#world));
    return this.#linkTo(this.#leader());
  }

  /** Only used for `GetNear`. */
  async call<Request, Response>(method: GrpcMethod<Request, Response>, request: Request): Promise<Response> {
    const bytes = method.requestSerialize(request);
    const response = await this.ask(
      () => this.#leader(),
      async ({ calls, clock }) => {
        const asked = method.requestDeserialize(bytes) as Parameters<NodeCalls['getNear']>[0];
        const options = { deadlineMs: clock.monotonicMs() + 5_000 } as Parameters<NodeCalls['getNear']>[1];
        return method.responseSerialize((await calls.getNear(asked, options)) as Response);
      },
    );
    return method.responseDeserialize(response);
  }

  /** Calls `run` with one node after the other until it succeeds. Only for operations that can be repeated. */
  async ask<Result>(pick: () => CallTarget, run: (node: SimulatedNode) => Promise<Result>): Promise<Result> {
    for (let attempt = 1; ; attempt++) {
      try {
        return await this.#attempt(pick(), run);
      } catch (error) {
        if (attempt === maxAttempts) throw error;
        await this.sleep(this.#world.scheduler.between(10, 300));
      }
    }
  }

  /** Any running node. */
  any(): CallTarget {
    return this.#pick();
  }

  /** Causes a fault in one of its streams. Returns false if there is no stream. */
  disturb(how: 'silence' | 'lag' | 'drop' | 'cut'): boolean {
    return this.#streams[how]();
  }

  /** Disconnects the client's machine for this time: all streams end, and no node can be reached. */
  cutOff(ms: number): void {
    this.#offlineUntilMs = this.#world.scheduler.nowMs + ms;
    this.#streams.dropAll();
  }

  get #isOffline(): boolean {
    return this.#world.scheduler.nowMs < this.#offlineUntilMs;
  }

  #attempt<Result>(member: CallTarget, run: (node: SimulatedNode) => Promise<Result>): Promise<Result> {
    const { process, node } = member;
    return new Promise((resolve, reject) => {
      const lost = (): void => this.#after(() => reject(new Error('the connection was lost')));
      if (process === undefined || node === undefined || this.#isOffline) return lost();
      process.onEnd(lost);
      this.#world.scheduler.after(delayMs(this.#world), () =>
        process.post(() => {
          run(node).then(
            (result) => this.#after(() => resolve(result)),
            (error: unknown) => this.#after(() => reject(error)),
          );
        }),
      );
    });
  }

  #linkTo(member: CallTarget): ServerLink {
    const address = addressOf(member.id);
    const failed = (error: ServiceError, signal: AbortSignal | undefined): AttemptError =>
      signal?.aborted || this.isClosed
        ? new AttemptError({ kind: 'unknown', isLinkDown: false, error: cancellationError(signal) })
        : new AttemptError(toFailure(error, address));
    const duplexStream: ServerLink['duplexStream'] = (method, signal, begin) =>
      new Promise((resolve, reject) => {
        const send = this.#streams.open(member, 'near', method, undefined, signal, {
          hear: (response) => {
            const { keys, all } = response as { readonly keys?: readonly unknown[]; readonly all?: boolean };
            if (all || (keys && keys.length > 0)) this.#world.counted('near drop');
            hear(response);
          },
          end: (error) => (error ? reject(failed(error, signal)) : resolve()),
        });
        const hear = begin(send);
      });
    const world = this.#world;
    const streams = this.#streams;
    return {
      address,
      duplexStream,
      async *download(method, request, signal) {
        type Response = ReturnType<typeof method.responseDeserialize>;
        const heard: Response[] = [];
        let wake = (): void => {};
        let ended: { readonly error: ServiceError | undefined } | undefined;
        const cancelling = new AbortController();
        const signals = signal ? AbortSignal.any([signal, cancelling.signal]) : cancelling.signal;
        let isResumed = (request as { readonly position: string }).position !== '';
        streams.open(member, 'watch', method, request, signals, {
          hear: (response) => {
            if (isResumed) world.counted('watch resumed');
            isResumed = false;
            heard.push(response);
            wake();
          },
          end: (error) => {
            ended = { error };
            wake();
          },
        });
        try {
          for (;;) {
            if (heard.length > 0) yield heard.shift()!;
            else if (ended?.error) throw failed(ended.error, signal);
            else if (ended) return;
            else
              await new Promise<void>((resolve) => {
                wake = resolve;
              });
          }
        } finally {
          cancelling.abort();
        }
      },
    };
  }

  #pick(): CallTarget {
    const { scheduler, members } = this.#world;
    const up = members().filter(({ node }) => node !== undefined);
    return scheduler.pick(up.length > 0 ? up : members());
  }

  #leader(): CallTarget {
    const told = this.#pick();
    const leader = told.node?.replica.log.leader();
    return this.#world.members().find(({ id }) => id === leader) ?? told;
  }

  #after(run: () => void): void {
    this.#world.scheduler.after(delayMs(this.#world), () => this.#process.post(run));
  }
}
