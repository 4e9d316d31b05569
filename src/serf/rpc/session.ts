import { createHash, timingSafeEqual } from 'node:crypto';
import type { Socket } from 'node:net';
import type { Member } from '../core/roster.ts';
import type { KeyReport } from '../keys.ts';
import type { Serf } from '../node.ts';
import type { MsgpackWriter } from '../wire/msgpack.ts';
import type { QueryRegistry } from './query-registry.ts';
import { startReply, writeKeyReport, writeMembers, writeSections } from './reply.ts';
import { RequestReader, type RpcRequest } from './request.ts';
import { EventStream, LogStream, type RpcStream } from './streams.ts';

const rpcVersion = 1;
const nsPerMs = 1_000_000;
/** A client with more unsent data than this is disconnected, because it reads too slowly. */
const maxUnsentBytes = 8 * 1024 * 1024;
const maxStreams = 64;
/** Maximum number of unanswered requests per client. */
const maxPendingRequests = 256;

export interface SessionSetup {
  readonly serf: Serf;
  readonly authKey: string | undefined;
  readonly queries: QueryRegistry;
}

/**
 * Serves one client of the Serf agent's RPC protocol. After the handshake and any authentication, it runs the client's
 * commands and sends its event and log streams. Every reply carries the sequence number (`seq`) of its request.
 */
export class RpcSession {
  readonly #setup: SessionSetup;
  readonly #socket: Socket;
  readonly #reader = new RequestReader();
  /** Open event and log streams, by the sequence number of the request that opened them. */
  readonly #streams = new Map<number, RpcStream>();
  #isHandshakeDone = false;
  #isAuthenticated: boolean;
  #pendingRequestCount = 0;

  constructor(socket: Socket, setup: SessionSetup) {
    this.#socket = socket;
    this.#setup = setup;
    this.#isAuthenticated = setup.authKey === undefined;
    socket.on('data', (chunk: Buffer) => this.#onData(chunk));
    socket.on('error', () => socket.destroy());
    socket.on('close', () => {
      for (const stream of this.#streams.values()) stream.stop();
      this.#streams.clear();
    });
  }

  #onData(chunk: Uint8Array): void {
    try {
      for (const request of this.#reader.push(chunk)) this.#onRequest(request);
    } catch {
      // After invalid bytes, the start of the next request is unknown.
      this.#socket.destroy();
    }
  }

  #onRequest(request: RpcRequest): void {
    const { seq } = request;
    if (this.#pendingRequestCount >= maxPendingRequests) {
      this.#send(startReply(seq, 'Too many pending requests'));
      return;
    }
    this.#pendingRequestCount++;
    this.#handle(request)
      .catch((error: Error) => this.#send(startReply(seq, error.message)))
      .finally(() => {
        this.#pendingRequestCount--;
      });
  }

  /** Enforces the handshake and authentication, then runs the command. An error's message becomes the reply. */
  async #handle(request: RpcRequest): Promise<void> {
    const { command, seq, body } = request;
    const { authKey } = this.#setup;
    if (command === 'handshake') {
      if (this.#isHandshakeDone) throw new Error('Handshake already performed');
      if (body.version !== rpcVersion) throw new Error('Unsupported IPC version');
      this.#isHandshakeDone = true;
      this.#send(startReply(seq));
      return;
    }
    if (!this.#isHandshakeDone) throw new Error('Handshake required');
    if (command === 'auth') {
      if (authKey !== undefined && !sameSecret(body.authKey, authKey)) throw new Error('Invalid authentication token');
      this.#isAuthenticated = true;
      this.#send(startReply(seq));
      return;
    }
    if (!this.#isAuthenticated) throw new Error('Authentication required');
    await this.#runCommand(request);
  }

  async #runCommand({ command, seq, body }: RpcRequest): Promise<void> {
    const { serf, queries } = this.#setup;
    switch (command) {
      case 'members':
        this.#send(writeMembers(startReply(seq).map(1).text('Members'), serf.members()));
        break;
      case 'members-filtered': {
        const members = serf.members().filter((member) => matchesFilters(member, body));
        this.#send(writeMembers(startReply(seq).map(1).text('Members'), members));
        break;
      }
      case 'event':
        serf.userEvent(body.name, body.payload, { coalesce: body.coalesce });
        this.#send(startReply(seq));
        break;
      case 'force-leave':
        await serf.forceLeave(body.node, { prune: body.prune });
        this.#send(startReply(seq));
        break;
      case 'join': {
        const joinedCount = await serf.join(body.existing, { replay: body.replay });
        this.#send(startReply(seq).map(1).text('Num').int(joinedCount));
        break;
      }
      case 'leave':
        await serf.leave();
        this.#send(startReply(seq));
        break;
      case 'tags': {
        const tags = new Map(serf.tags);
        for (const tag of body.deleteTags) tags.delete(tag);
        for (const [tag, value] of body.tags) tags.set(tag, value);
        await serf.setTags(tags);
        this.#send(startReply(seq));
        break;
      }
      case 'query':
        await this.#query(seq, body);
        break;
      case 'respond': {
        const query = queries.get(body.id);
        if (query === undefined) throw new Error('Invalid query ID');
        query.respond(body.payload);
        this.#send(startReply(seq));
        break;
      }
      case 'stream':
        this.#openStream(
          seq,
          () => new EventStream(serf, body.type, queries, (write) => this.#send(write(startReply(seq)))),
        );
        break;
      case 'monitor':
        this.#openStream(
          seq,
          () => new LogStream(serf, (line) => this.#send(startReply(seq).map(1).text('Log').text(line))),
        );
        break;
      case 'stop':
        this.#streams.get(body.stop)?.stop();
        this.#streams.delete(body.stop);
        this.#send(startReply(seq));
        break;
      case 'install-key':
        this.#sendKeyReport(seq, await serf.keys.install(body.key));
        break;
      case 'use-key':
        this.#sendKeyReport(seq, await serf.keys.use(body.key));
        break;
      case 'remove-key':
        this.#sendKeyReport(seq, await serf.keys.remove(body.key));
        break;
      case 'list-keys':
        this.#sendKeyReport(seq, await serf.keys.list());
        break;
      case 'stats':
        this.#send(writeSections(startReply(seq), statsSections(serf)));
        break;
      default:
        throw new Error('Unsupported command');
    }
  }

  /**
   * Runs a query for the client. The first response confirms the query. Acks and responses follow with the same
   * sequence number, then `done`.
   */
  async #query(seq: number, body: RpcRequest['body']): Promise<void> {
    if (body.name.startsWith('_serf_') && body.name !== '_serf_ping')
      throw new Error(`Queries cannot contain the '_serf_' prefix`);
    const handle = this.#setup.serf.query(body.name, body.payload, {
      filters: { nodes: body.filterNodes, tags: Object.fromEntries(body.filterTags) },
      ack: body.requestAck,
      relayFactor: body.relayFactor,
      ...(body.timeoutNs > 0 ? { timeoutMs: body.timeoutNs / nsPerMs } : {}),
    });
    const closeQuery = (): void => handle.close();
    this.#socket.once('close', closeQuery);
    this.#send(startReply(seq));
    for await (const item of handle) {
      const out = startReply(seq).map(3).text('From').text(item.from).text('Payload');
      if (item.type === 'response') out.bytes(item.payload);
      else out.nil();
      this.#send(out.text('Type').text(item.type));
    }
    this.#socket.off('close', closeQuery);
    this.#send(startReply(seq).map(3).text('From').text('').text('Payload').nil().text('Type').text('done'));
  }

  #openStream(seq: number, createStream: () => RpcStream): void {
    if (this.#streams.has(seq)) throw new Error('Stream with given sequence exists');
    if (this.#streams.size >= maxStreams) throw new Error(`A client can open at most ${maxStreams} streams`);
    this.#send(startReply(seq));
    this.#streams.set(seq, createStream());
  }

  #sendKeyReport(seq: number, report: KeyReport): void {
    const isComplete = report.errors === 0 && report.answers === report.nodes;
    const error = isComplete
      ? ''
      : `the key operation failed: ${report.answers} of ${report.nodes} members responded, and ${report.errors} reported an error`;
    this.#send(writeKeyReport(startReply(seq, error), report));
  }

  /** Writes a reply, and disconnects the client if too much output is waiting for it. */
  #send(out: MsgpackWriter): void {
    if (this.#socket.destroyed) return;
    this.#socket.write(out.copy());
    if (this.#socket.writableLength > maxUnsentBytes) this.#socket.destroy();
  }
}

/** Whether a member matches the filters of `serf members`. They are plain text. */
function matchesFilters(member: Member, body: RpcRequest['body']): boolean {
  const matches = (expression: string, value: string): boolean => expression === '' || expression === value;
  if (!matches(body.name, member.name) || !matches(body.status, member.status)) return false;
  for (const [tag, expression] of body.tags) if (!matches(expression, member.tags.get(tag) ?? '')) return false;
  return true;
}

function statsSections(serf: Serf): Record<string, Map<string, string>> {
  const stats = serf.stats();
  const toTextMap = (values: Record<string, unknown>): Map<string, string> =>
    new Map(Object.entries(values).map(([key, value]) => [key, String(value)]));
  return {
    agent: toTextMap({ name: serf.localMember().name }),
    event_handlers: new Map(),
    runtime: toTextMap({ os: process.platform, arch: process.arch, version: process.version, pid: process.pid }),
    serf: toTextMap({
      members: stats.members,
      failed: stats.failed,
      left: stats.left,
      health_score: stats.healthScore,
      member_time: stats.memberTime,
      event_time: stats.eventTime,
      query_time: stats.queryTime,
      intent_queue: stats.queuedIntents,
      event_queue: stats.queuedEvents,
      query_queue: stats.queuedQueries,
      encrypted: stats.encrypted,
    }),
    tags: new Map(serf.tags),
  };
}

/** Compares in constant time. Hashing gives both inputs the same length, which `timingSafeEqual` requires. */
function sameSecret(candidate: string, expected: string): boolean {
  const digest = (text: string): Buffer => createHash('sha256').update(text).digest();
  return timingSafeEqual(digest(candidate), digest(expected));
}
