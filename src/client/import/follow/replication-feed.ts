import { setTimeout as delay } from 'node:timers/promises';
import { maxLimits, ReplyReader, ServerError } from '#protocol';
import { ConnectionLostError, type Info, listOf, parseInfo, textOf, type Wire } from '../../redis/wire.ts';
import type { Source } from '../source/source.ts';
import type { Changes, Feed } from './changes.ts';
import { needsGoodReplicas } from './replica-harm.ts';

/** A position in a server's replication stream: the stream's replication ID, and the number of bytes consumed. */
export interface Position {
  id: string;
  offset: number;
}

/** The positions of a command's keys. A negative `last` counts from the end. */
type KeyPositions = readonly [first: number, last: number, step: number];

const ackIntervalMs = 250;
/** Timeout for a silent replication stream. By default, a primary pings its replicas every ten seconds. */
const maxSilenceMs = 90_000;
const pollMs = 5;
const eofMarkerBytes = 40;
const keylessCommands = new Set(['select', 'ping', 'multi', 'exec', 'publish', 'spublish', 'script']);
/** Commands that can affect any key. They require a full pass, which is a scan of all keys in the source. */
const globalCommands = new Set(['flushall', 'flushdb', 'swapdb', 'sflush', 'trimslots', 'cluster']);

/**
 * Connects as a replica and reports the keys of the replicated commands. It requests a partial resync from the current
 * offset, which costs the server nothing. A server that has never had a replica sends an RDB file first. The file is
 * discarded, because `Source` reads all keys anyway.
 */
export class ReplicationFeed implements Feed {
  readonly #wire: Wire;
  readonly #source: Source;
  readonly #changes: Changes;
  readonly #keyPositions: ReadonlyMap<string, KeyPositions>;
  readonly #reader = new ReplyReader();
  readonly #heartbeatTimer = setInterval(() => this.#heartbeat(), ackIntervalMs);
  /** Advances with each command. */
  readonly position: Position;
  /** What the server sends next: the `PSYNC` reply, the RDB file's size, the file, or replicated commands. */
  #state: 'reply' | 'size' | 'file' | 'commands' = 'reply';
  /** An incomplete line, or in the `file` state the last bytes received, which may be the end marker. */
  #buffered: Buffer = Buffer.alloc(0);
  /** How to detect the end of the RDB file: either the number of bytes remaining, or the end marker. */
  #fileEnd: number | Buffer = 0;
  /** The error with which the server rejected this replica, if any. */
  #rejection: ServerError | undefined;
  /** Whether the server has asked for an acknowledgement. It does so for `WAIT`, and before it shuts down. */
  #isAckRequested = false;
  #lastDataAtMs = performance.now();

  /** Resumes at `from` if possible. Returns the server's error if it does not accept a replica. */
  static async open(
    source: Source,
    address: string,
    changes: Changes,
    from: Position | undefined,
    signal: AbortSignal | undefined,
  ): Promise<ReplicationFeed | ServerError> {
    const keyPositions = await fetchKeyPositions(source, address);
    const info = await source.fetchInfo(address);
    if (isShuttingDown(info)) throw new ConnectionLostError(`${address} is shutting down`);
    const position = from ?? {
      id: info.get('master_replid') ?? '?',
      offset: Number(info.get('master_repl_offset')) || 0,
    };
    // Changes before the current offset are not replicated to this feed, so only a full scan of the source finds them.
    if (!from) changes.needsPass = true;
    const wire = await source.connect(address);
    const [reply] = await wire.send([['REPLCONF', 'capa', 'eof', 'capa', 'psync2']]);
    const feed = new ReplicationFeed(wire, source, changes, keyPositions, position);
    try {
      // If REPLCONF is rejected, acknowledgements cannot be sent, and the server would time this replica out.
      if (reply instanceof ServerError) feed.#rejection = reply;
      else wire.post('PSYNC', position.id, String(position.offset + 1));
      await feed.#waitUntil(
        () => feed.#state === 'commands' || feed.#rejection !== undefined || signal?.aborted === true,
      );
      signal?.throwIfAborted();
      if (!feed.#rejection) return feed;
    } catch (error) {
      feed.close();
      throw error;
    }
    feed.close();
    return feed.#rejection;
  }

  private constructor(
    wire: Wire,
    source: Source,
    changes: Changes,
    keyPositions: ReadonlyMap<string, KeyPositions>,
    position: Position,
  ) {
    this.#wire = wire;
    this.#source = source;
    this.#changes = changes;
    this.#keyPositions = keyPositions;
    this.position = position;
    wire.onBytes = (chunk) => this.#onData(chunk);
  }

  /** Waits until all commands that the server has replicated so far have been reported. */
  async catchUp(): Promise<void> {
    const info = await this.#source.fetchInfo(this.#wire.address, 'replication');
    // The server would count this connection as a replica, although it stores nothing.
    if (needsGoodReplicas(info)) this.#wire.close('min-replicas-to-write is now enabled');
    const offset = Number(info.get('master_repl_offset'));
    // The negated comparison also ends the wait if the server reports no offset (NaN).
    await this.#waitUntil(() => !(this.position.offset < offset));
  }

  close(): void {
    clearInterval(this.#heartbeatTimer);
    this.#wire.close();
  }

  /** Polls `isDone`. Throws if the connection fails, unless the server has sent an error reply first. */
  async #waitUntil(isDone: () => boolean): Promise<void> {
    while (!this.#wire.failure && !isDone()) await delay(pollMs);
    if (this.#wire.failure && !this.#rejection) throw this.#wire.failure;
  }

  /** Acknowledges the stream, and disconnects if the server is silent or shutting down. */
  #heartbeat(): void {
    // If the server is unreachable, the next request reports that.
    if (this.#isAckRequested) this.#disconnectIfShuttingDown().catch(() => {});
    this.#isAckRequested = false;
    if (performance.now() - this.#lastDataAtMs > maxSilenceMs) this.#wire.close('its replication stream timed out');
    // Always acknowledge offset 0, so that WAIT never counts this connection as holding a copy of a write.
    else if (this.#state === 'commands') this.#wire.post('REPLCONF', 'ACK', '0');
  }

  /**
   * Disconnects if the server is shutting down. The server would otherwise wait for this replica, which always appears
   * to lag.
   */
  async #disconnectIfShuttingDown(): Promise<void> {
    const wire = await this.#source.connect(this.#wire.address);
    const info = parseInfo(await wire.call('INFO', 'server').finally(() => wire.close()));
    if (isShuttingDown(info)) this.#wire.close('it is shutting down');
  }

  #onData(chunk: Buffer): void {
    this.#lastDataAtMs = performance.now();
    let rest = chunk;
    while (rest.length > 0 && this.#state !== 'commands')
      rest = this.#state === 'file' ? this.#dropFile(rest) : this.#readLine(rest);
    if (rest.length === 0) return;
    this.#reader.push(rest);
    for (let command = this.#reader.next(); command !== undefined; command = this.#reader.next())
      this.#onCommand(listOf(command) as readonly Uint8Array[]);
  }

  /**
   * Parses a line of the `PSYNC` reply, and returns the remaining bytes. The server sends empty lines while it prepares
   * the RDB file.
   */
  #readLine(chunk: Buffer): Buffer {
    const end = chunk.indexOf('\n') + 1;
    this.#buffered = Buffer.concat([this.#buffered, chunk.subarray(0, end || chunk.length)]);
    if (end === 0) return Buffer.alloc(0);
    const line = this.#buffered.toString('latin1').trim();
    this.#buffered = Buffer.alloc(0);
    const [word = '', id, offset] = line.split(' ');
    if (word === '+CONTINUE') {
      this.position.id = id ?? this.position.id;
      this.#state = 'commands';
    } else if (word === '+FULLRESYNC') {
      Object.assign(this.position, { id, offset: Number(offset) });
      this.#changes.needsPass = true;
      this.#state = 'size';
    } else if (word.startsWith('$')) {
      this.#fileEnd = word.startsWith('$EOF:')
        ? Buffer.from(word.slice('$EOF:'.length), 'latin1')
        : Number(word.slice(1));
      this.#state = 'file';
    } else if (line !== '') this.#rejection = new ServerError(line.slice(1));
    return chunk.subarray(end);
  }

  /**
   * Discards the RDB file, and returns the remaining bytes. An end marker is always at the end of a chunk, because the
   * server then waits for an acknowledgement.
   */
  #dropFile(chunk: Buffer): Buffer {
    let consumedBytes = chunk.length;
    let isComplete: boolean;
    if (typeof this.#fileEnd === 'number') {
      consumedBytes = Math.min(this.#fileEnd, chunk.length);
      isComplete = consumedBytes === this.#fileEnd;
      this.#fileEnd -= consumedBytes;
    } else {
      this.#buffered = Buffer.concat([this.#buffered, chunk.subarray(-eofMarkerBytes)]).subarray(-eofMarkerBytes);
      isComplete = this.#buffered.equals(this.#fileEnd);
    }
    if (isComplete) {
      this.#state = 'commands';
      this.#heartbeat();
    }
    return chunk.subarray(consumedBytes);
  }

  /** Advances `position` past a replicated command, and records in `#changes` what the command may have changed. */
  #onCommand(args: readonly Uint8Array[]): void {
    // Advance by the command's size in RESP. A header is a type byte, a count and CRLF, and each argument ends in CRLF.
    const headerBytes = (count: number): number => String(count).length + 3;
    this.position.offset += args.reduce(
      (sum, { length }) => sum + headerBytes(length) + length + 2,
      headerBytes(args.length),
    );
    const name = textOf(args[0]).toLowerCase();
    if (name === 'replconf') this.#isAckRequested = true;
    else if (name === 'function') this.#changes.needsLibraries = true;
    else if (globalCommands.has(name)) this.#changes.needsPass = true;
    else if (!keylessCommands.has(name)) {
      // If the key positions are unknown, every argument may be a key.
      const [first, last, step] = this.#keyPositions.get(name) ?? [1, -1, 1];
      const lastKeyAt = last < 0 ? args.length + last : last;
      for (let at = first; at < args.length && at <= lastKeyAt; at += step)
        if (args[at]!.length <= maxLimits.maxKeyBytes) this.#changes.add(this.#wire.address, args[at]!);
    }
  }
}

function isShuttingDown(info: Info): boolean {
  return info.has('shutdown_in_milliseconds');
}

/** Returns the key positions of each command that has its keys at fixed positions. */
async function fetchKeyPositions(source: Source, address: string): Promise<ReadonlyMap<string, KeyPositions>> {
  // The key of XGROUP follows its subcommand, and the loop below does not read the entries of subcommands.
  const keyPositions = new Map<string, KeyPositions>([['xgroup', [2, 2, 1]]]);
  for (const row of listOf((await source.send(address, 0, [['COMMAND']]))[0])) {
    const [name, , flags, first, last, step] = listOf(row);
    if (Number(first) > 0 && Number(step) > 0 && !listOf(flags).includes('movablekeys'))
      keyPositions.set(textOf(name).toLowerCase(), [Number(first), Number(last), Number(step)]);
  }
  return keyPositions;
}
