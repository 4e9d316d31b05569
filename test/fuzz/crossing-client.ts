import { isDeepStrictEqual } from 'node:util';
import { Redis } from 'ioredis';
import { commands as table } from '#server/simulation';
import { eventually } from '#testing';
import { Comparison, type Counts } from './comparison.ts';
import { Connection } from './connection.ts';
import type { Burst, ClientPlan } from './crossing-cases.ts';
import type { Target } from './crossing-places.ts';
import { Finding } from './finding.ts';
import { repliesOf, requestsOf } from './modes.ts';
import { Peer } from './peer.ts';
import type { Words } from './words.ts';

/** Reads whose reply can change although nothing was written. */
const unsteady = /RAND|TTL|SCAN|^(X|OBJECT|MEMORY)/;

/** Runs the plan of one client on a node, and repeats it on the reference. */
export class CrossingClient {
  readonly #plan: ClientPlan;
  readonly #target: Target;
  readonly #own: Connection;
  /** Both are at another node, if there is one. The subscriber reads its messages only at the end. */
  readonly #pusher: Connection;
  readonly #subscriber: Connection;
  readonly #reference: Peer;
  readonly #comparison: Comparison;
  /** A plain and an accelerated client. */
  readonly #libraries: readonly Redis[];
  readonly #published: string[] = [];

  constructor(plan: ClientPlan, target: Target, referencePort: number, counts: Counts) {
    this.#plan = plan;
    this.#target = target;
    this.#own = new Connection(target.port);
    this.#pusher = new Connection(target.otherPort);
    this.#subscriber = new Connection(target.otherPort);
    this.#reference = new Peer(referencePort);
    this.#comparison = new Comparison(this.#reference, counts, false);
    const library = (): Redis => new Redis(target.port, '127.0.0.1', { db: plan.database });
    this.#libraries = target.accelerate ? [library(), target.accelerate(library())] : [];
  }

  /** Throws a `Finding`. */
  async run(): Promise<void> {
    const { name, version, database, bursts, vanishes } = this.#plan;
    if (vanishes) return this.#vanish();
    for (const connection of [this.#own, this.#pusher, this.#subscriber])
      await connection.pipeline([
        ['HELLO', `${version}`],
        ['SELECT', `${database}`],
      ]);
    await this.#reference.greet(version);
    for (const subscriber of [this.#subscriber, this.#reference.other]) await subscriber.send(['SUBSCRIBE', name]);
    for (const burst of bursts) {
      await this.#send(burst);
      await this.#readAccelerated(burst);
    }
    await this.#own.send(['PUBLISH', name, 'the end']);
    for (const message of [...this.#published, 'the end'])
      expect('a message', (await this.#subscriber.read()).items?.[2]?.text, message);
    await eventually('a value expires', async () => !(await this.#own.send(['GET', `${name}:brief`])).text);
  }

  close(): void {
    for (const one of [this.#own, this.#pusher, this.#subscriber, this.#reference]) one.close();
    for (const one of this.#libraries) one.disconnect();
  }

  async #vanish(): Promise<void> {
    for (const { batches, share, pauseMs } of this.#plan.bursts) {
      const requests = batches.flatMap(({ mode, commands }) => requestsOf(mode, commands));
      await new Connection(this.#target.port).vanish(requests, share, pauseMs);
    }
  }

  async #send({ batches, pauseMs, awaited, brief }: Burst): Promise<void> {
    const { name, database } = this.#plan;
    const requests = batches.map(({ mode, commands }) => requestsOf(mode, commands));
    const all: Words[] = requests.flat();
    if (awaited) all.unshift(['BLPOP', `${name}:queue`, '0']);
    if (brief) all.push(['SET', `${name}:brief`, brief, 'PX', '3'], ['GET', `${name}:brief`]);
    const [replies] = await Promise.all([
      this.#own.pipeline(all, pauseMs),
      awaited && this.#pusher.send(['RPUSH', `${name}:queue`, awaited]),
    ]);
    if (awaited) expect('BLPOP', replies.shift()!.items?.[1]?.text, awaited);
    if (brief && replies.at(-1)!.text) expect('GET of a value that expires', replies.at(-1)!.text, brief);
    for (const [at, { mode, commands }] of batches.entries()) {
      const own = replies.splice(0, requests[at]!.length);
      await this.#comparison.compare({ database, mode }, commands, own);
      for (const [place, reply] of (repliesOf(mode, own) ?? []).entries())
        if (commands[place]![0] === 'PUBLISH' && reply.type === ':') this.#published.push(commands[place]![2]!);
    }
  }

  /** Repeats the reads of a burst while the other clients write. The replies are compared afterwards, so they must be copies. */
  async #readAccelerated({ batches }: Burst): Promise<void> {
    const reads = batches
      .flatMap(({ commands }) => commands)
      .filter(([name]) => table.get(name!.toLowerCase())?.kind === 'read' && !unsteady.test(name!));
    const [plain = [], accelerated = []] = await Promise.all(
      this.#libraries.map(async (client) => {
        const replies: unknown[] = [];
        for (const [name, ...args] of reads) replies.push(await client.callBuffer(name!, ...args).catch(String));
        return replies;
      }),
    );
    for (const [at, reply] of plain.entries()) expect(`an accelerated ${reads[at]![0]}`, accelerated[at], reply);
  }
}

function expect(what: string, found: unknown, expected: unknown): void {
  if (isDeepStrictEqual(found, expected)) return;
  const [one, other] = [found, expected].map((value) => String(value).slice(0, 200));
  throw new Finding('reply', `${what}\n  dcache:   ${one}\n  expected: ${other}`);
}
