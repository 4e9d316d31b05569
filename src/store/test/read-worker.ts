import { parentPort, receiveMessageOnPort, workerData } from 'node:worker_threads';
import { SharedReader } from '../shared-reader.ts';
import type { SharingMessage, SharingStart } from '../sharing/sharing.ts';
import { keyOf } from './operation.ts';
import { isWhole } from './read-shared.ts';

/** The results of a reader thread. */
export interface ReadReport {
  readonly hits: number;
  readonly misses: number;
  readonly asks: number;
  /** Descriptions of wrong results. */
  readonly faults: readonly string[];
}

/** Reads random keys until the shared word `stop` is set. */
interface ReadWork {
  readonly start: SharingStart;
  readonly port: import('node:worker_threads').MessagePort;
  readonly keys: number;
  readonly stop: Int32Array;
}

const { start, port, keys, stop } = workerData as ReadWork;
const reader = new SharedReader(start, () => receiveMessageOnPort(port)?.message as SharingMessage | undefined);
const names = Array.from({ length: keys }, (_, number) => keyOf(number));
const revisions = new Map<number, number>();
const faults: string[] = [];
let [hits, misses, asks] = [0, 0, 0];

for (let turn = 0; Atomics.load(stop, 0) === 0; turn++) {
  const number = Math.floor(Math.random() ** 2 * keys);
  const found = reader.view(names[number]!);
  if (found === 'ask') asks++;
  else if (found === undefined) misses++;
  else {
    hits++;
    const { bytes, at, length, revision } = found;
    if (!isWhole(bytes, at, length, revision)) faults.push(`key ${number} has a torn value of revision ${revision}`);
    const before = revisions.get(number) ?? 0;
    if (revision < before) faults.push(`key ${number} went from revision ${before} to ${revision}`);
    revisions.set(number, revision);
  }
  if (turn % 1_000 === 0) reader.update();
}
parentPort!.postMessage({ hits, misses, asks, faults: faults.slice(0, 10) } satisfies ReadReport);
