import { json } from 'node:stream/consumers';
import type { Worker } from 'node:worker_threads';

interface HeapSnapshot {
  readonly snapshot: { readonly meta: { readonly node_fields: string[]; readonly node_types: string[][] } };
  readonly nodes: number[];
  readonly strings: string[];
}

/** The number of objects of a class that survive a garbage collection in this thread. */
export async function countInstances(worker: Worker, className: string): Promise<number> {
  const { snapshot, nodes, strings } = (await json(await worker.getHeapSnapshot())) as HeapSnapshot;
  const object = snapshot.meta.node_types[0]!.indexOf('object');
  let count = 0;
  for (let at = 0; at < nodes.length; at += snapshot.meta.node_fields.length)
    if (nodes[at] === object && strings[nodes[at + 1]!] === className) count++;
  return count;
}
