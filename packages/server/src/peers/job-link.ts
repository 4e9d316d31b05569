import type { Command, Reply } from '@dcache/protocol/commands';
import { ForwardFrame, type FrameSender } from './forwarder.js';
import { decodeJobRequest, encodeJobResults } from './job-codec.js';

export interface JobLinkParts {
  readonly sender: FrameSender;
  readonly log: { readonly id: number; leader(): number; readonly leaderTerm: number };
  /** Appends a command if this node is the leader in this term. Otherwise rejects with a `NotAppendedError`. */
  readonly append: (command: Command, term: number) => Promise<Reply>;
}

/** Sends frames with results back. */
export type SendResults = (payload: Uint8Array) => void;

/** The messages about work that nodes give to the leader, without their meaning. */
export class JobLink {
  readonly #parts: JobLinkParts;
  /** On the leader: handles a request. `payload` is valid during the call. */
  onRequest: ((payload: Uint8Array, answer: SendResults) => void) | undefined;
  /** Handles results of the leader. */
  onResults: (payload: Uint8Array) => void = () => {};
  /** Handles a receipt in the log, which has the same content. During an upgrade, a client can have chosen it. */
  onReceipt: (content: Uint8Array) => void = () => {};
  /** There is another leader, or the connection to the leader has ended. */
  onBreak: () => void = () => {};
  /** A receipt may be missing, for example after a snapshot. */
  onGap: () => void = () => {};

  constructor(parts: JobLinkParts) {
    this.#parts = parts;
  }

  /** The term of the current leader, or 0. */
  get term(): number {
    return this.#parts.log.leaderTerm;
  }

  get isLeader(): boolean {
    const { log } = this.#parts;
    return log.leader() !== 0 && log.leader() === log.id;
  }

  /** Returns false if there is no other node that leads, or no connection to it. */
  send(request: Uint8Array): boolean {
    const { sender, log } = this.#parts;
    const leader = log.leader();
    if (leader === 0 || leader === log.id) return false;
    return sender.sendFrame(leader, ForwardFrame.jobRequest, request) === 'sent';
  }

  append(command: Command, term: number): Promise<Reply> {
    return this.#parts.append(command, term);
  }

  /** Called by the state machine: see its `onReceipt`. */
  receipt(content: Uint8Array | undefined): void {
    if (content) this.onReceipt(content);
    else this.onGap();
  }

  /** Handles a request of another node. */
  receive(payload: Uint8Array, reply: (kind: number, payload: Uint8Array) => unknown): void {
    const answer = (results: Uint8Array): void => void reply(ForwardFrame.jobResults, results);
    if (this.onRequest) return this.onRequest(payload, answer);
    // This node does not serve Redis clients.
    const { nonce, number, jobs } = decodeJobRequest(payload);
    answer(encodeJobResults({ nonce, number, isEnd: true, outcomes: jobs.map((_, at) => [at, 'declined']) }));
  }
}
