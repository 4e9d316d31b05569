import type { Socket } from 'node:net';
import { Duplex } from 'node:stream';
import { encodeRespReply } from '@dcache/protocol';
import { faultOfReplies, faultOfValues, type OrderedPipeline, orderedPipeline } from '../checker/pipeline-order.js';
import { Violation } from '../violation.js';
import { ask, type CacheNode } from './cache-node.js';
import type { ExpiryWorld } from './expiry.js';

/** The times after a pipeline at which another client reads its keys, at most. In milliseconds. */
const looksMs = [5, 20, 100, 1_000, 12_000];

/** Sends pipelines on connections. Their writes must be applied once and in their order, and their reads at their places. */
export class Pipelines {
  readonly #world: ExpiryWorld;
  #count = 0;

  constructor(world: ExpiryWorld) {
    this.#world = world;
  }

  send(node: CacheNode): void {
    const { scheduler, renewals, fail } = this.#world;
    const pipeline = orderedPipeline(`pipeline${++this.#count}`);
    const before = renewals();
    // A cluster that begins again loses the earlier writes.
    const judge = (fault: string | undefined): void => {
      if (fault !== undefined && renewals() === before) fail(new Violation('order', fault));
    };
    let received = '';
    const socket = new Duplex({
      read: () => {},
      write: (chunk: Buffer, _, done) => {
        received += chunk.toString();
        judge(faultOfReplies(pipeline, received.match(/(\*1\r\n|\$\d+\r\n)?.*\r\n/g) ?? []));
        done();
      },
    });
    node.accept(socket as Socket);
    socket.push(Buffer.concat(pipeline.commands.map((words) => encodeRespReply(words, 2))));
    for (const maxMs of looksMs) scheduler.after(scheduler.between(0, maxMs), () => this.#look(pipeline, judge));
  }

  #look(pipeline: OrderedPipeline, judge: (fault: string | undefined) => void): void {
    const { scheduler, members, watch } = this.#world;
    const { node, process } = scheduler.pick(members());
    if (node === undefined || process?.isPaused) return;
    const texts = (values: unknown): (string | undefined)[] =>
      (values as (Uint8Array | undefined)[]).map((value) => value && Buffer.from(value).toString());
    watch(
      ask(node.connect(), 'mget', ...pipeline.keys).then(
        (values) => judge(faultOfValues(pipeline, texts(values))),
        () => {},
      ),
    );
  }
}
