import type { Socket } from 'node:net';
import { Duplex } from 'node:stream';
import { type Clock, silentLogger, systemClock } from '#base';
import { DcacheError, defaultLimits, type Found, type Reply, ReplyType, type SetCommand } from '#protocol';
import type { TransactionCommand, WriteReceiver } from '#protocol/commands';
import type { RespCache, StoreReadOptions } from '#redis';
import { createRespServer, RespConnection } from '#redis';
import type { Find } from '#state';
import { turn } from '#testing';
import { ClientResources } from '../api/client-resources.ts';
import { InputGuard } from '../config/security/input-guard.ts';
import { RequestMetrics } from '../observe/metrics-requests.ts';
import { SlowLog } from '../observe/slow-log.ts';

export interface Visit extends Pick<ClientResources, 'requests' | 'responses'> {
  readonly connection: RespConnection;
  readonly socket: Duplex;
  /** The values of each run. */
  readonly written: readonly string[];
  readonly reads: readonly StoreReadOptions[];
  readonly state: { missesReads: boolean; leader: string; isLocal: boolean; givesStamps: boolean; barriers: number };
  /** The results of the next runs. */
  readonly results: (Reply | Error)[];
  readonly said: string;
  stopReading(): void;
  tell(text: string): Promise<void>;
  /** Ends the reads and writes that have begun, by default all of them, and returns their number. */
  answer(at?: number, count?: number): Promise<number>;
}

interface VisitOptions {
  readonly valueBytes?: number;
  readonly resources?: ClientResources;
  readonly clock?: Clock;
  readonly views?: RespCache['views'];
}

/** A client of a connection to a fake cache. The test decides when reads end. */
export function visit(options: VisitOptions = {}): Visit {
  const { valueBytes = 1, resources = new ClientResources(), clock = systemClock, views } = options;
  const waiting: (() => void)[] = [];
  const found: Found = { value: new Uint8Array(valueBytes), revision: 1, expiresAtMs: 0, flags: 0 };
  const written: string[] = [];
  const results: (Reply | Error)[] = [];
  const state = { missesReads: false, leader: 'self', isLocal: false, givesStamps: false, barriers: 0 };
  const reads: StoreReadOptions[] = [];
  const confirm = (): Promise<void> => new Promise((resolve) => waiting.push(resolve));
  const cache = {
    submit: (command: SetCommand | TransactionCommand, receiver: WriteReceiver): void => {
      const sets = 'writes' in command ? (command.writes as readonly SetCommand[]) : [command];
      const { order } = receiver;
      const values = sets.map(({ value }) => Buffer.from(value ?? '').toString()).join('+');
      const sequence = written.push(order?.after ? `${values} after ${order.after.sequence}` : values);
      if (order && state.givesStamps) order.stamp = { session: 1, sequence, lowestUnanswered: 1 };
      const done = { type: ReplyType.ok, revision: 1 };
      waiting.push(() => {
        const result = results.shift();
        if (result instanceof Error) return receiver.reject(result);
        // A read between the writes finds their number.
        let applied = 0;
        const find = (): Found => ({ ...found, value: Buffer.from(String(applied)) });
        for (; applied <= sets.length && !state.missesReads; applied++) receiver.observe?.(applied, find, 5);
        receiver.resolve(result ?? { ...done, results: sets.map(() => done) });
      });
    },
    store: { get: () => found, borrow: () => found },
    readStore: async <Result>(asked: StoreReadOptions, read: (find: Find) => Result): Promise<Result> => {
      reads.push(asked);
      await (asked.barrier ?? confirm());
      if (state.leader === 'none') throw new DcacheError('no-leader', 'nothing was done');
      return read(() => found);
    },
    beginBarrier: () => (state.givesStamps && ++state.barriers ? confirm() : undefined),
    findNow: () => (state.isLocal ? () => found : undefined),
    tasks: state,
    views: () => views?.(),
    nowMs: () => 5,
    usage: { stats: () => ({ entries: 1 }) },
    listen: () => () => {},
    eviction: 'none',
  };
  const logger = silentLogger;
  const metrics = new RequestMetrics(new SlowLog(1_000_000, systemClock, logger), {});
  const server = createRespServer(
    {
      resources,
      data: cache,
      guard: new InputGuard(logger, clock),
      limits: { ...defaultLimits, maxValueBytes: 1_048_576 },
      metrics,
      clock,
      logger,
      version: '0',
      status: () => ({ isReady: true }),
      notifyKeyspaceEvents: '',
      relay: { send: () => {}, queryAll: async () => [], confirm, onMessage: () => {}, onQuery: () => [] },
    } as never,
    new Map(),
  );
  let said = '';
  let isReading = true;
  const socket = new Duplex({
    read: () => {},
    write: (chunk: Buffer, _, done) => {
      said += chunk.toString('latin1', 0, 1_000_000);
      if (isReading) done();
    },
  });
  Object.assign(socket, { setTimeout: () => socket, destroySoon: () => socket.destroy() });
  const connection = new RespConnection(socket as unknown as Socket, 1, server);
  return {
    requests: resources.requests,
    responses: resources.responses,
    connection,
    socket,
    written,
    reads,
    state,
    results,
    stopReading: () => (isReading = false),
    tell: async (text: string) => {
      socket.push(text);
      await turn(10);
    },
    answer: async (at = 0, count = waiting.length) => {
      const ended = waiting.splice(at, count);
      for (const end of ended) end();
      await turn(10);
      return ended.length;
    },
    get said() {
      return said;
    },
  };
}
