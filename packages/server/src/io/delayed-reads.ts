import { noReply, type RespReply } from '@dcache/protocol/commands';
import type { Arguments, Claim, EndCommand, Pipeline, ReadCommand, Slot } from '@dcache/redis/thread';
import type { FindView } from '@dcache/state';

/** The connection of the reads. */
export interface ReadingClient {
  /** As `ThreadCache.views`. */
  views(): FindView | Promise<FindView> | undefined;
  /** Whether the client takes more replies. */
  hasRoom(): boolean;
  /** Returns undefined if the main thread has to answer. */
  read(command: ReadCommand, args: Arguments, view: FindView): { readonly result: RespReply } | undefined;
  /** Lets the main thread answer a command, directly to the socket. */
  ask(bytes: Uint8Array, onAnswered: () => void): void;
}

interface DelayedRead {
  readonly command: ReadCommand;
  readonly args: Arguments;
  /** The command as the client has sent it. */
  readonly bytes: Uint8Array;
  readonly slot: Slot;
  readonly end: EndCommand;
  /** The store as new as the read may expect. Undefined if the main thread has to read. */
  view: FindView | 'later' | undefined;
}

/**
 * The reads of a connection in an I/O thread that have started behind other commands. `Pipeline` decides how long each waits for
 * writes. A read runs only when all replies before it are written. So no value waits in memory, and the main thread can answer in
 * its place.
 */
export class DelayedReads {
  readonly #pipeline: Pipeline;
  readonly #client: ReadingClient;
  readonly #reads: DelayedRead[] = [];
  #isAsking = false;

  constructor(pipeline: Pipeline, client: ReadingClient) {
    this.#pipeline = pipeline;
    this.#client = client;
  }

  /** Whether the next reply comes from the main thread. */
  get isAsking(): boolean {
    return this.#isAsking;
  }

  add(command: ReadCommand, args: Arguments, claim: Claim, bytes: Uint8Array): void {
    const pipeline = this.#pipeline;
    const isDelayed = pipeline.delays(claim);
    const slot = pipeline.replies.open();
    // Without a command, because the thread that runs the read counts it.
    const end = pipeline.begin(slot, undefined, args, claim, 0);
    const read: DelayedRead = { command, args, bytes, slot, end, view: 'later' };
    this.#reads.push(read);
    if (isDelayed) pipeline.delay(claim, () => this.#openView(read));
    else this.#openView(read);
  }

  /** Runs the reads whose turn it is. */
  answer(): void {
    const { replies } = this.#pipeline;
    while (this.#reads[0] && !this.#isAsking) {
      const { command, args, bytes, slot, end, view } = this.#reads[0];
      replies.write();
      if (view === 'later' || replies.first !== slot || !this.#client.hasRoom()) return;
      this.#reads.shift();
      const looked = view && this.#client.read(command, args, view);
      if (looked) end(looked.result);
      else this.#ask(bytes, end);
    }
  }

  #ask(bytes: Uint8Array, end: EndCommand): void {
    this.#isAsking = true;
    this.#client.ask(bytes, () => {
      this.#isAsking = false;
      end(noReply);
    });
  }

  #openView(read: DelayedRead): void {
    const open = (view: FindView | undefined): void => {
      read.view = view;
      this.#pipeline.schedule();
    };
    const views = this.#client.views();
    if (views instanceof Promise) views.then(open, () => open(undefined));
    else open(views);
  }
}
