import { Agent, type IncomingMessage, request } from 'node:http';
import { Client, ClientError } from '#client';
import type { CacheStep } from '#sim';
import { RespWire } from '../integration/support/resp-wire.ts';
import type { Machine } from './machine.ts';

/** Longer than a node takes to respond. */
const patienceMs = 6_000;

/** Time to live of the values: longer than a run, but shorter than the jumps of the wall clock. */
const ttlMs = 10 * 3_600_000;

/** What a client has read under a key. The revision is 0 if the key was missing. */
export interface Seen {
  readonly value: string;
  readonly revision: number;
}

/** The outcome of a command: `answered`; `refused` if it had no effect; `unknown` if it may have had one. */
export type Outcome =
  | { readonly status: 'answered'; readonly answer: CacheStep; readonly revision?: number }
  | { readonly status: 'refused' | 'unknown' };

/** A client of one node. It sends each command once, and repeats it only if that has no further effect. */
export interface Connection {
  readonly protocol: 'HTTP' | 'gRPC' | 'RESP';
  /** `seen` is the value that a `cas` compares with. */
  send(step: CacheStep, level: 'lease' | 'linearizable', seen: Seen | undefined): Promise<Outcome>;
  close(): void | Promise<void>;
}

const refused: Outcome = { status: 'refused' };
const unknown: Outcome = { status: 'unknown' };

function answered(answer: CacheStep, revision?: number): Outcome {
  return revision === undefined ? { status: 'answered', answer } : { status: 'answered', answer, revision };
}

/** Outcomes follow the status codes in docs/http.md. */
export class HttpConnection implements Connection {
  readonly protocol = 'HTTP';
  readonly #agent = new Agent({ keepAlive: true, maxSockets: 1 });
  readonly #machine: Machine;

  constructor(machine: Machine) {
    this.#machine = machine;
  }

  async send(step: CacheStep, level: string, seen: Seen | undefined): Promise<Outcome> {
    const { key } = step;
    switch (step.f) {
      case 'get': {
        const { status, text, revision } = await this.#ask('GET', `${key}?consistency=${level}`);
        if (status === 404) return answered({ ...step, value: 'nil' }, 0);
        return status === 200 ? answered({ ...step, value: text }, revision) : refused;
      }
      case 'set': {
        const { status } = await this.#ask('PUT', `${key}?ttl=${ttlMs}ms`, step.value);
        return status === 200 ? answered(step) : outcomeOf(status);
      }
      case 'cas': {
        const revision = seen?.revision ?? 0;
        const condition = revision === 0 ? { 'if-none-match': '*' } : { 'if-match': `"${revision}"` };
        const { status } = await this.#ask('PUT', key, step.to, condition);
        return status === 200 || status === 412 ? answered({ ...step, swapped: status === 200 }) : outcomeOf(status);
      }
      case 'delete': {
        const { status } = await this.#ask('DELETE', key);
        return status === 200 || status === 404 ? answered({ ...step, existed: status === 200 }) : outcomeOf(status);
      }
      case 'add': {
        const { status, text } = await this.#ask('POST', `${key}?add=${step.amount}`);
        return status === 200 ? answered({ ...step, sum: Number(text) }) : outcomeOf(status);
      }
      default:
        throw new Error(`HTTP has no ${step.f}`);
    }
  }

  close(): void {
    this.#agent.destroy();
  }

  /** The status is 0 if the connection broke or no response arrived, and -1 if the connection was refused. */
  #ask(
    method: string,
    path: string,
    body = '',
    headers: Record<string, string> = {},
  ): Promise<{ status: number; text: string; revision: number }> {
    const none = { text: '', revision: 0 };
    return new Promise((resolve) => {
      const take = (response: IncomingMessage): void => {
        let text = '';
        response.setEncoding('utf8').on('data', (part: string) => {
          text += part;
        });
        const revision = Number(response.headers.etag?.replaceAll('"', ''));
        response.on('end', () => resolve({ status: response.statusCode ?? 0, text, revision }));
        response.on('error', () => resolve({ status: 0, ...none }));
      };
      const url = `http://${this.#machine.rpcAddress}/${path}`;
      const call = request(url, { method, agent: this.#agent, timeout: patienceMs, headers }, take);
      call.on('timeout', () => call.destroy(new Error('it took too long')));
      call.on('error', ({ code }: NodeJS.ErrnoException) =>
        resolve({ status: code === 'ECONNREFUSED' ? -1 : 0, ...none }),
      );
      call.end(body);
    });
  }
}

/** The outcome of a write is unknown only after a 504, or without a response. */
function outcomeOf(status: number): Outcome {
  return status === 504 || status === 0 ? unknown : refused;
}

/**
 * The client of this repository, connected to one node. The outcome of a write is unknown only after the error
 * `unknown-outcome`.
 */
export class GrpcConnection implements Connection {
  readonly protocol = 'gRPC';
  readonly #client: Client;

  constructor({ rpcAddress }: Machine) {
    this.#client = new Client({ address: rpcAddress, discover: false, timeoutMs: patienceMs });
  }

  async send(step: CacheStep, level: 'lease' | 'linearizable', seen: Seen | undefined): Promise<Outcome> {
    try {
      return await this.#send(step, level, seen);
    } catch (error) {
      if (!(error instanceof ClientError)) throw error;
      if (step.f === 'cas' && error.code === 'precondition-failed') return answered({ ...step, swapped: false });
      return error.code === 'unknown-outcome' ? unknown : refused;
    }
  }

  close(): Promise<void> {
    return this.#client.close();
  }

  async #send(step: CacheStep, level: 'lease' | 'linearizable', seen: Seen | undefined): Promise<Outcome> {
    const { key } = step;
    switch (step.f) {
      case 'get': {
        const entry = await this.#client.getEntry(key, { level });
        if (entry === undefined) return answered({ ...step, value: 'nil' }, 0);
        return answered({ ...step, value: Buffer.from(entry.value).toString() }, entry.revision);
      }
      case 'set':
        await this.#client.set(key, step.value, { ttlMs });
        return answered(step);
      case 'cas': {
        const revision = seen?.revision ?? 0;
        await this.#client.set(key, step.to, revision === 0 ? { ifAbsent: true } : { ifRevision: revision });
        return answered({ ...step, swapped: true });
      }
      case 'delete':
        return answered({ ...step, existed: await this.#client.delete(key) });
      case 'add':
        return answered({ ...step, sum: Number(await this.#client.increment(key, step.amount)) });
      default:
        throw new Error(`gRPC has no ${step.f}`);
    }
  }
}

/** Redis commands. They know no revisions, so a `cas` can only create a missing key. */
export class RespConnection implements Connection {
  readonly protocol = 'RESP';
  readonly #machine: Machine;
  #wire: RespWire | undefined;

  constructor(machine: Machine) {
    this.#machine = machine;
  }

  async send(step: CacheStep): Promise<Outcome> {
    const { key } = step;
    switch (step.f) {
      case 'get': {
        const reply = await (isScore(key) ? this.#ask('ZSCORE', key, 'member') : this.#ask('GET', key));
        return reply.startsWith('$') ? answered({ ...step, value: textOf(reply) }) : refused;
      }
      case 'set': {
        const reply = await this.#ask('SET', key, step.value, 'PX', String(ttlMs));
        return reply === '+OK\r\n' ? answered(step) : outcomeOfReply(reply);
      }
      case 'cas': {
        const reply = await this.#ask('SET', key, step.to, 'NX');
        const isAnswer = reply === '+OK\r\n' || reply === '$-1\r\n';
        return isAnswer ? answered({ ...step, swapped: reply === '+OK\r\n' }) : outcomeOfReply(reply);
      }
      case 'delete': {
        const reply = await this.#ask('DEL', key);
        return reply.startsWith(':') ? answered({ ...step, existed: reply === ':1\r\n' }) : outcomeOfReply(reply);
      }
      case 'add': {
        if (isScore(key)) {
          const reply = await this.#ask('ZINCRBY', key, String(step.amount), 'member');
          return reply.startsWith('$') ? answered({ ...step, sum: Number(textOf(reply)) }) : outcomeOfReply(reply);
        }
        const reply = await this.#ask('INCRBY', key, String(step.amount));
        return reply.startsWith(':') ? answered({ ...step, sum: Number(reply.slice(1)) }) : outcomeOfReply(reply);
      }
      case 'push': {
        const reply = await this.#ask('RPUSH', key, step.value);
        return reply.startsWith(':') ? answered({ ...step, length: Number(reply.slice(1)) }) : outcomeOfReply(reply);
      }
      case 'pop': {
        const reply = await this.#ask('LPOP', key);
        return reply.startsWith('$') ? answered({ ...step, value: textOf(reply) }) : outcomeOfReply(reply);
      }
      case 'move':
        throw new Error('Redis has no move');
    }
  }

  close(): void {
    this.#wire?.close();
    this.#wire = undefined;
  }

  /** Returns `(closed)` if the connection was closed without a reply. */
  async #ask(...args: readonly string[]): Promise<string> {
    const [host, port] = this.#machine.rpcAddress.split(':');
    this.#wire ??= new RespWire(Number(port), host);
    const wire = this.#wire;
    const timer = setTimeout(() => wire.close(), patienceMs);
    const reply = await wire.send(...args);
    clearTimeout(timer);
    if (reply !== '(closed)') return reply;
    this.close();
    return wire.wasOpen ? reply : '-ERR there is no connection';
  }
}

/** Whether the key is a sorted set, whose member is a counter. */
function isScore(key: string): boolean {
  return key.startsWith('score');
}

/** The value of a bulk string, or `nil`. */
function textOf(reply: string): string {
  return reply === '$-1\r\n' ? 'nil' : reply.split('\r\n')[1]!;
}

function outcomeOfReply(reply: string): Outcome {
  return reply === '(closed)' || reply.startsWith('-UNKNOWN') ? unknown : refused;
}
