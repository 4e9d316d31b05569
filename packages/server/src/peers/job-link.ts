import type { Command, Reply } from '@dcache/protocol/commands';
import { decodeJobRequest, encodeJobResults } from '@dcache/protocol/commands';
import type { JobLink as RedisJobLink, SendResults } from '@dcache/redis';
import { ForwardFrame, type FrameSender } from './forwarder.js';

export interface JobLinkParts {
  readonly sender: FrameSender;
  readonly log: { readonly id: number; leader(): number; readonly leaderTerm: number };
  /** Appends a command if this node is the leader in this term. Otherwise rejects with a `NotAppendedError`. */
  readonly append: (command: Command, term: number) => Promise<Reply>;
}

/** The messages about work that nodes give to the leader, without their meaning. */
export class JobLink implements RedisJobLink {
  readonly #parts: JobLinkParts;
  onRequest: ((payload: Uint8Array, answer: SendResults) => void) | undefined;
  onResults: (payload: Uint8Array) => void = () => {};
  onReceipt: (content: Uint8Array) => void = () => {};
  onBreak: () => void = () => {};
  onGap: () => void = () => {};

  constructor(parts: JobLinkParts) {
    this.#parts = parts;
  }

  get term(): number {
    return this.#parts.log.leaderTerm;
  }

  get isLeader(): boolean {
    const { log } = this.#parts;
    return log.leader() !== 0 && log.leader() === log.id;
  }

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
