import { inTime, pause } from '@dcache/base';
import type { DcacheError } from '@dcache/protocol';
import type { InputGuard } from '../security/input-guard.js';
import { faultOf } from './faults.js';
import type { EngineScript } from './scripts.js';
import { EngineClient, type EngineClientOptions, type EngineRequest } from './wire/client.js';
import type { LaneKind } from './wire/connection.js';
import { EngineListener, type OnMessage, type SubscribeCommand } from './wire/listener.js';
import { type EngineArguments, EngineError, type EngineReply } from './wire/reply.js';
import type { EngineWait } from './wire/waiting-lane.js';
import type { EngineWatch } from './wire/watched.js';

export interface EngineLinkOptions extends EngineClientOptions {
  /** Handles exceptions of messages, which other clients of the engine can send too. */
  readonly guard: InputGuard;
}

/** A server of the engine that takes writes. */
export interface EnginePrimary {
  /** The same on all nodes of dcache. It changes when the server restarts, because its cursors are not valid then. */
  readonly name: string;
  /** 0 if the engine is no cluster. */
  readonly firstSlot: number;
  read(args: EngineArguments, lane?: LaneKind): Promise<EngineReply>;
  write(args: EngineArguments, lane?: LaneKind): Promise<EngineReply>;
}

const retryMs = 50;
/** Time in which the last reply can still arrive, in milliseconds. */
const graceMs = 100;

/** Sends requests to the engine. Retries a request until its timeout, if the engine has certainly not run it. */
export class EngineLink {
  readonly #options: EngineLinkOptions;
  readonly #client: EngineClient;
  readonly #listener: EngineListener;

  constructor(options: EngineLinkOptions) {
    this.#options = options;
    this.#client = new EngineClient(options);
    this.#listener = new EngineListener(this.#client, options.clock);
  }

  /** Rejects if no address of the engine answers, or after `close`. */
  async start(): Promise<void> {
    await this.#client.start();
    const { primaries, isCluster } = this.#client;
    this.#options.logger.info({ primaries: primaries.length, cluster: isCluster }, 'connected to the engine');
  }

  get isReady(): boolean {
    return this.#client.isReady;
  }

  get replicas(): number {
    return this.#options.replicas;
  }

  get isCluster(): boolean {
    return this.#client.isCluster;
  }

  async read(key: Uint8Array | undefined, args: EngineArguments, lane?: LaneKind): Promise<EngineReply> {
    return (await this.#attempt({ key, ...(lane && { lane }), isRead: true, commands: [args] }))[0]!;
  }

  /** Resolves once the primary and `--engine-replicas` replicas have the write. */
  async write(key: Uint8Array | undefined, args: EngineArguments, lane?: LaneKind): Promise<EngineReply> {
    return (await this.#attempt({ key, ...(lane && { lane }), isRead: false, commands: [args] }))[0]!;
  }

  /** Runs a command that can wait for data. `onWait` receives the control of the wait. */
  async wait(
    key: Uint8Array | undefined,
    isRead: boolean,
    args: EngineArguments,
    lane: LaneKind,
    onWait: (wait: EngineWait) => void,
  ): Promise<EngineReply> {
    return (await this.#attempt({ key, lane, isRead, commands: [args], onWait }))[0]!;
  }

  /** Sends a message. Replicas cannot confirm it, and it is not retried if it may have been sent. */
  async publish(key: Uint8Array | undefined, args: EngineArguments): Promise<EngineReply> {
    return (await this.#attempt({ key, isRead: false, isMessage: true, commands: [args] }))[0]!;
  }

  /** Runs a script. All `keys` must have the same slot. */
  async run(
    script: EngineScript,
    isRead: boolean,
    keys: readonly Uint8Array[],
    args: EngineArguments,
    lane?: LaneKind,
  ): Promise<EngineReply> {
    const rest = [String(keys.length), ...keys, ...args];
    const send = (name: string, what: string): Promise<EngineReply> =>
      this[isRead ? 'read' : 'write'](keys[0], [name, what, ...rest], lane);
    try {
      return await send('EVALSHA', script.sha1);
    } catch (error) {
      const { cause } = error as DcacheError;
      if (!(cause instanceof EngineError) || !cause.message.startsWith('NOSCRIPT')) throw error;
      return send('EVAL', script.source);
    }
  }

  /**
   * Runs commands atomically, and only if no watched key has changed: otherwise it returns null. All keys must have the
   * same slot.
   */
  async transact(
    key: Uint8Array | undefined,
    isRead: boolean,
    commands: readonly EngineArguments[],
    lane: LaneKind,
    watches: readonly EngineWatch[],
  ): Promise<EngineReply> {
    const request = { key, lane, isRead, commands: [['MULTI'], ...commands, ['EXEC']] };
    return (await this.#attempt(watches.length === 0 ? request : { ...request, watches })).at(-1)!;
  }

  /** In the order of their slots. */
  primaries(): readonly EnginePrimary[] {
    return this.#client.primaries.map(({ node, firstSlot }) => ({
      name: node.runId.slice(0, 16) || node.name,
      firstSlot,
      read: async (args, lane) =>
        (await this.#attempt({ node, ...(lane && { lane }), key: undefined, isRead: true, commands: [args] }))[0]!,
      write: async (args, lane) =>
        (await this.#attempt({ node, ...(lane && { lane }), key: undefined, isRead: false, commands: [args] }))[0]!,
    }));
  }

  /** Searches for the primaries again. */
  search(): void {
    void this.#client.search();
  }

  subscribe(command: SubscribeCommand, name: string, onMessage: OnMessage): Promise<void> {
    const { guard } = this.#options;
    return this.#listener.subscribe(command, name, (...message) =>
      guard.run('peer message', () => onMessage(...message)),
    );
  }

  unsubscribe(command: SubscribeCommand, name: string): Promise<void> {
    return this.#listener.unsubscribe(command, name);
  }

  close(): void {
    this.#client.close();
  }

  async #attempt(request: Omit<EngineRequest, 'untilMs'>): Promise<readonly EngineReply[]> {
    const { clock, requestTimeoutMs } = this.#options;
    const untilMs = clock.monotonicMs() + requestTimeoutMs;
    for (;;) {
      try {
        const reply = this.#client.send({ ...request, untilMs });
        if (request.onWait) return await reply;
        const leftMs = untilMs - clock.monotonicMs();
        return await inTime(
          clock,
          leftMs + graceMs,
          reply,
          () => new Error(`no response within ${Math.ceil(leftMs)} ms`),
        );
      } catch (thrown) {
        const { isPassing, error } = faultOf(thrown, request.isRead);
        if (!isPassing || clock.monotonicMs() + retryMs >= untilMs) throw error;
      }
      await pause(clock, retryMs);
    }
  }
}
