import { databaseOf, PubSub } from './redis-client.ts';
import type { Locate, Server } from './redis-servers.ts';
import { maxSilentTicks } from './redis-session.ts';

export interface ConnectionSetup {
  readonly locate: Locate;
  readonly channels: readonly string[];
  /** A channel without subscribers, which tells whether two connections lead to the same server. */
  readonly testChannel: string;
  readonly onMessage: (message: Buffer) => void;
  /** Called when the connection has subscribed, with the client's database. `connect` waits for it. */
  readonly onOpen: (database: number) => Promise<void>;
  /** Called when a connection or an attempt has ended. There is no `cause` if the bus changes to another server. */
  readonly onClose: (cause?: Error) => void;
}

/** The state of a connection. Aborting `attempt` closes its sockets. */
type State = { readonly name: 'closed' } | Connecting | Open;

interface Connecting {
  readonly name: 'connecting';
  readonly attempt: AbortController;
  /** Ticks since the last sign of life. */
  silentTicks: number;
}

interface Open extends Omit<Connecting, 'name'> {
  readonly name: 'open';
  readonly pubSub: PubSub;
  server: Server;
  /** Ticks since the connection has opened. */
  ticks: number;
  /** The latest check of the server, unless it has succeeded, and the number of failed checks before it. */
  check: { readonly controller: AbortController; readonly failures: number } | undefined;
}

/** Most attempts are short, so that a silent machine costs little time. Some are long, for a server that is slow. */
const attemptsPerLongAttempt = 4;
const longAttemptTicks = 30;
/** The interval at which the bus checks that it still uses the right server. */
const serverCheckTicks = 5;

/** Keeps a connection to the server that the application's client uses, through outages and failovers. */
export class Connection {
  readonly #setup: ConnectionSetup;
  #state: State = { name: 'closed' };
  /** The attempts that have failed since the last connection that worked. */
  #failures = 0;

  constructor(setup: ConnectionSetup) {
    this.#setup = setup;
  }

  /** Makes one attempt. Never rejects. */
  async connect(): Promise<void> {
    const { locate, channels, onMessage, onOpen } = this.#setup;
    const attempt = new AbortController();
    const { signal } = attempt;
    const fail = (cause: Error): void => {
      if (!signal.aborted) this.#fail(cause);
    };
    this.#state = { name: 'connecting', attempt, silentTicks: 0 };
    try {
      const server = await locate(this.#failures, signal);
      const pubSub = createPubSub(server, signal, fail);
      if (!(await pubSub.open(channels, onMessage))) return;
      this.#state = { name: 'open', attempt, silentTicks: 0, pubSub, server, ticks: 0, check: undefined };
      await onOpen(databaseOf(server.client));
    } catch (error) {
      fail(error as Error);
    }
  }

  /** Publishes a message and returns the number of receivers, or 0 without a connection. */
  publish(channel: string, message: Buffer): Promise<number> {
    return this.#state.name === 'open' ? this.#state.pubSub.publish(channel, message) : Promise.resolve(0);
  }

  /** Call this when one of this node's own messages has come back, which shows that both directions work. */
  confirm(): void {
    if (this.#state.name !== 'closed') this.#state.silentTicks = 0;
    this.#failures = 0;
  }

  /** Call this once a second. */
  tick(): void {
    const state = this.#state;
    const isLongAttempt = state.name === 'connecting' && (this.#failures + 1) % attemptsPerLongAttempt === 0;
    const limitTicks = isLongAttempt ? longAttemptTicks : maxSilentTicks;
    if (state.name === 'closed') void this.connect();
    else if (++state.silentTicks > limitTicks) this.#fail(new Error(`no reply within ${limitTicks} s`));
    else if (state.name === 'open' && ++state.ticks % serverCheckTicks === 0) void this.#checkServer(state);
  }

  close(): void {
    const state = this.#state;
    this.#state = { name: 'closed' };
    if (state.name !== 'closed') state.attempt.abort();
    if (state.name === 'open') state.check?.controller.abort();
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
  async #checkServer(open: Open): Promise<void> {
    const { locate, testChannel, onClose } = this.#setup;
    const { pubSub, server } = open;
    open.check?.controller.abort();
    const check = new AbortController();
    const failures = open.check === undefined ? 0 : open.check.failures + 1;
    open.check = { controller: check, failures };
    try {
      if (!server.mayHaveMoved() && (server.isClusterNode || !(await pubSub.isReplica()))) {
        if (!check.signal.aborted) open.check = undefined;
        return;
      }
      const current = await locate(failures, check.signal);
      const candidate = createPubSub(current, check.signal, () => check.abort());
      const countReceivers = (): Promise<number> => pubSub.publish(testChannel, Buffer.alloc(0));
      // A client that subscribes to a pattern counts too.
      const otherReceivers = await countReceivers();
      if (!(await candidate.open([testChannel], () => {}))) return;
      const isSameServer = (await countReceivers()) > otherReceivers;
      if (check.signal.aborted) return;
      open.check = undefined;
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
