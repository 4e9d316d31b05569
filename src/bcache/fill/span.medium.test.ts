import assert from 'node:assert/strict';
import { AsyncLocalStorage } from 'node:async_hooks';
import { beforeEach, test } from 'node:test';
import { type Context, context, ROOT_CONTEXT, trace } from '@opentelemetry/api';
import { until } from '#testing';
import { MemoryHub } from '../bus/memory-bus.ts';
import { createCache } from '../cache.ts';

class Recorded {
  readonly attributes: Record<string, unknown> = {};
  ends = 0;
  status = 0;
  setAttributes = (more: object) => Object.assign(this.attributes, more);
  setAttribute = (name: string, value: unknown) => this.setAttributes({ [name]: value });
  setStatus = ({ code }: { code: number }) => (this.status = code);
  end = () => this.ends++;
}

const spans: Recorded[] = [];
const request = new Recorded();
const storage = new AsyncLocalStorage<Context>();
const inRequest = <T>(run: () => T): T => context.with(trace.setSpan(ROOT_CONTEXT, request as never), run);

function startSpan(_: string, { attributes }: { attributes: object }, parent: Context): Recorded {
  assert.equal(trace.getSpan(parent), request);
  const span = new Recorded();
  span.setAttributes(attributes);
  spans.push(span);
  return span;
}

context.setGlobalContextManager({
  active: () => storage.getStore() ?? ROOT_CONTEXT,
  with: storage.run.bind(storage),
} as never);
trace.setGlobalTracerProvider({ getTracer: () => ({ startSpan }) as never });
beforeEach(() => void spans.splice(0));

test('a fill has a span that includes the wait for another node, and a hit has none', async () => {
  const hub = new MemoryHub();
  const a = await createCache({ bus: hub.bus('a') });
  const b = await createCache({ bus: hub.bus('b') });
  let finish: ((value: string) => void) | undefined;
  const filler = (): Promise<string> => {
    assert.equal(trace.getActiveSpan(), spans[0]);
    return new Promise((resolve) => (finish = resolve));
  };
  const first = inRequest(() => a.getOrSet('secret', filler));
  await until('the filler runs', () => finish !== undefined);
  const second = inRequest(() => b.getOrSet('secret', filler));
  assert.deepEqual(
    spans.map(({ ends }) => ends),
    [0, 0],
  );
  finish!('secret');
  await Promise.all([first, second]);
  await inRequest(() => b.getOrSet('secret', filler));
  await b.getOrSet('outside a request', () => 1);
  assert.deepEqual(
    spans.map(({ ends, attributes }) => `${ends} ${attributes['bcache.fill.local']}`),
    ['1 true', '1 false'],
  );
  assert.doesNotMatch(JSON.stringify(spans), /secret/);
  await Promise.all([a.close(), b.close()]);
});

test('a failed batch has one span, without the message of its error', async () => {
  const cache = await createCache();
  await assert.rejects(inRequest(() => cache.getOrSetMany(['a', 'b'], () => Promise.reject(new Error('secret')))));
  assert.deepEqual(
    spans.map(({ ends, status, attributes }) => [ends, status, attributes['bcache.fill.count']]),
    [[1, 2, 2]],
  );
  assert.doesNotMatch(JSON.stringify(spans), /secret/);
  await cache.close();
});
