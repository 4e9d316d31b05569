import { setTimeout } from 'node:timers/promises';
import { type Client as GrpcClient, Metadata } from '@grpc/grpc-js';
import { utf8 } from '#base';
import { cacheServiceV1, type GrpcMethod, v1IncrementRequest, v1OpenSessionRequest } from '#protocol';

/** How long a copy of a write may take before the next copy is sent. */
const repeatAfterMs = 200;

/** Increments a counter in a session. It repeats a slow write on the next node, and leaves the earlier copies running. */
export class StampedCounter {
  readonly key: string;
  readonly #nodes: readonly GrpcClient[];
  readonly #copies: Promise<unknown>[] = [];
  #session = 0;
  /** The number of increments that have started. */
  count = 0;

  constructor(key: string, nodes: readonly GrpcClient[]) {
    this.key = key;
    this.#nodes = nodes;
  }

  async open(): Promise<void> {
    this.#session = Number(
      (await unaryCall(this.#nodes[0]!, cacheServiceV1.openSession, v1OpenSessionRequest(0))).session,
    );
  }

  /** Resolves with the counter's value once any copy has been acknowledged. */
  async increment(): Promise<number> {
    const sequence = ++this.count;
    const stamp = { session: this.#session, sequence, lowestUnanswered: sequence };
    const request = v1IncrementRequest(utf8(this.key), 1n, 0, stamp);
    let value: number | undefined;
    let lastError: unknown;
    for (let attempt = 0; value === undefined; attempt++) {
      if (attempt === 500) throw new Error(`no copy of write ${sequence} of ${this.key} succeeded: ${lastError}`);
      const delay = setTimeout(repeatAfterMs);
      const metadata = new Metadata();
      if (attempt > 0) metadata.set('dcache-repeat', '1');
      const copy = unaryCall(
        this.#nodes[attempt % this.#nodes.length]!,
        cacheServiceV1.increment,
        request,
        metadata,
      ).then(
        (response) => {
          value ??= Number(response.value);
        },
        (error) => {
          lastError = error;
          return delay;
        },
      );
      this.#copies.push(copy);
      await Promise.race([copy, delay]);
    }
    return value;
  }

  /** Resolves once every copy has ended. */
  async settled(): Promise<void> {
    await Promise.all(this.#copies.splice(0));
  }
}

function unaryCall<Request, Response>(
  client: GrpcClient,
  { path, requestSerialize, responseDeserialize }: GrpcMethod<Request, Response>,
  request: Request,
  metadata = new Metadata(),
): Promise<Response> {
  return new Promise((resolve, reject) =>
    client.makeUnaryRequest(path, requestSerialize, responseDeserialize, request, metadata, (error, response) =>
      error ? reject(error) : resolve(response!),
    ),
  );
}
