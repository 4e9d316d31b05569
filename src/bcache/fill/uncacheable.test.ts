import assert from 'node:assert/strict';
import { test } from 'node:test';
import { turn, until } from '#testing';
import { connected } from '../test/local.ts';
import type { FillContext } from './options.ts';

const kinds: Record<string, (context: FillContext<unknown>) => unknown> = {
  'cannot be copied': () => new Response('page'),
  'contains a function': () => ({ render: () => 'page' }),
  'has no time to live': ({ setTtl }) => {
    setTtl(0);
    return 'page';
  },
};

for (const [kind, make] of Object.entries(kinds))
  test(`if a result ${kind}, all nodes run their fillers at the same time, and each caller gets one result`, async () => {
    const caches = await connected<unknown>(['a', 'b', 'c']);
    let first: (() => void) | undefined;
    let running = 0;
    let isOver = false;
    const filler = async (_: string, context: FillContext<unknown>): Promise<unknown> => {
      // The first filler ends when all nodes wait for it. All others end when they run at the same time.
      if (first === undefined) await new Promise<void>((resolve) => (first = resolve));
      else {
        running++;
        await until('all fillers run', () => isOver || running >= caches.length - 1);
        isOver = true;
      }
      return make(context);
    };
    const pages = caches.flatMap((cache) => [cache, cache]).map((cache) => cache.getOrSet('k', filler));
    await until(
      'a filler runs, and all nodes wait',
      () => first !== undefined && caches.every((cache) => cache.stats().fillsInFlight === 1),
    );
    // A message of the hub takes one turn.
    for (let i = 0; i < 3; i++) await turn();
    first!();
    for (const page of await Promise.all(pages)) assert.notEqual(page, undefined);
    await Promise.all(caches.map((cache) => cache.close()));
  });
