import { PubSub } from './redis-client.js';
import type { Locate, Server } from './redis-servers.js';
import { maxSilentTicks } from './redis-session.js';

export interface ConnectionSetup {
  readonly locate: Locate;
  readonly channels: readonly string[];
  /** A channel without subscribers, which tells whether two connections lead to the same server. */
  readonly testChannel: string;
  readonly onMessage: (message: Buffer) => void;
  /** Called when the connection has subscribed. `connect` waits for it. */
  readonly onOpen: () => Promise<void>;
  /** Called when a connection or an attempt has ended. There is no `cause` if the bus changes to another server. */
  readonly onClose: (cause?: Error) => void;
}

/** Most attempts are short, so that a silent machine costs little time. Some are long, for a server that is slow. */
const attemptsPerLongAttempt = 4;
const longAttemptTicks = 30;
/** The interval at which the bus checks that it still uses the right server. */
const serverCheckTicks = 5;

/** Keeps a connection to the server that the application's client uses, through outages and failovers. */
export class Connection {
  readonly #setup: ConnectionSetup;
  /** Aborted when the current attempt or connection ends. Undefined until the next attempt. */
  #attempt: AbortController | undefined;
  #open: { readonly pubSub: PubSub; server: Server } | undefined;
  /** Aborted when the current check of the server ends. */
  #check: AbortController | undefined;
  /** The attempts and checks that have not succeeded since the last one that did. */
  #failures = 0;
  #checkFailures = 0;
  #silentTicks = 0;
  #openTicks = 0;

  constructor(setup: ConnectionSetup) {
    this.#setup = setup;
  }

  /** Makes one attempt. Never rejects. */
  async connect(): Promise<void> {
    const { locate, channels, onMessage, onOpen } = this.#setup;
    this.#attempt = new AbortController();
    const { signal } = this.#attempt;
    const fail = (cause: Error): void => {
      if (!signal.aborted) this.#fail(cause);
    };
    this.#silentTicks = 0;
    try {
      const server = await locate(this.#failures, signal);
      const pubSub = createPubSub(server, signal, fail);
      if (!(await pubSub.open(channels, onMessage))) return;
      this.#open = { pubSub, server };
      this.#silentTicks = 0;
      await onOpen();
    } catch (error) {
      fail(error as Error);
    }
  }

  /** Publishes a message and returns the number of receivers, or 0 without a connection. */
  publish(channel: string, message: Buffer): Promise<number> {
    return this.#open?.pubSub.publish(channel, message) ?? Promise.resolve(0);
  }

  /** Call this when one of this node's own messages has come back, which shows that both directions work. */
  confirm(): void {
    this.#silentTicks = 0;
    this.#failures = 0;
  }

  /** Call this once a second. */
  tick(): void {
    const isLongAttempt = this.#open === undefined && (this.#failures + 1) % attemptsPerLongAttempt === 0;
    const limitTicks = isLongAttempt ? longAttemptTicks : maxSilentTicks;
    if (this.#attempt === undefined) void this.connect();
    else if (++this.#silentTicks > limitTicks) this.#fail(new Error(`no reply within ${limitTicks} s`));
    else if (this.#open !== undefined && ++this.#openTicks % serverCheckTicks === 0) void this.#checkServer(this.#open);
  }

  close(): void {
    this.#attempt?.abort();
    this.#check?.abort();
    this.#attempt = undefined;
    this.#open = undefined;
  }

  #fail(cause: Error): void {
    this.#failures++;
    this.close();
    this.#setup.onClose(cause);
  }

  /**
   * Reconnects if the client's address now leads to another server. A former primary still accepts PUBLISH, but only
   * its own subscribers receive the messages, so no error would show that the instances are split.
   */
  async #checkServer(open: { readonly pubSub: PubSub; server: Server }): Promise<void> {
    const { locate, testChannel, onClose } = this.#setup;
    const { pubSub, server } = open;
    this.#check?.abort();
    const check = new AbortController();
    this.#check = check;
    try {
      if (!server.mayHaveMoved() && (server.isClusterNode || !(await pubSub.isReplica()))) return;
      const current = await locate(this.#checkFailures++, check.signal);
      const candidate = createPubSub(current, check.signal, () => check.abort());
      const countReceivers = (): Promise<number> => pubSub.publish(testChannel, Buffer.alloc(0));
      // A client that subscribes to a pattern counts too.
      const otherReceivers = await countReceivers();
      if (!(await candidate.open([testChannel], () => {}))) return;
      const isSameServer = (await countReceivers()) > otherReceivers;
      if (check.signal.aborted) return;
      this.#checkFailures = 0;
      if (isSameServer) open.server = current;
      else {
        this.close();
        onClose();
        void this.connect();
      }
    } catch {
      // The present connection works, so keep it until the next check.
    } finally {
      check.abort();
    }
  }
}

/** Creates connections that `signal` closes. */
function createPubSub({ client, overrides }: Server, signal: AbortSignal, onFailure: (error: Error) => void): PubSub {
  signal.throwIfAborted();
  const pubSub = new PubSub(client, overrides, onFailure);
  signal.addEventListener('abort', () => pubSub.close());
  return pubSub;
}
