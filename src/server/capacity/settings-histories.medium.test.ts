import assert from 'node:assert/strict';
import { test } from 'node:test';
import { isFullRun } from '#testing';
import { SettingsModel, type Setup } from '../test/settings-model.ts';
import type { SettingValues } from './option-record.ts';

const depth = isFullRun ? 4 : 3;
const releases = Object.entries<SettingValues>({
  'no options': {},
  cache: { maxmemory: '32', eviction: 'sieve', 'notify-keyspace-events': 'Ex' },
  queue: { maxmemory: '64', eviction: 'none', 'notify-keyspace-events': 'Kg' },
  'only a limit': { maxmemory: '8' },
});

type Event = readonly [name: string, run: (model: SettingsModel) => unknown];

function* eventsOf({ setup: { kind }, live, members, release }: SettingsModel): Generator<Event> {
  if (live.length < (kind === 'cluster' ? 3 : 1)) {
    yield ['start web', (model) => model.start(true)];
    yield ['start worker', (model) => model.start(false)];
  }
  if (kind !== 'disk' || live.length === 0) yield ['one-off', (model) => model.end(model.start(false))];
  for (const at of live.keys()) {
    yield [`stop ${at}`, (model) => model.end(model.live[at]!)];
    if (live.length > 1 && live.length === members.length)
      yield [`kill ${at}`, (model) => model.end(model.live[at]!, true)];
    if (kind !== 'disk') yield [`restore by ${at}`, (model) => model.restore(model.live[at]!)];
  }
  for (const [name, options] of live.some(({ isWeb }) => isWeb) ? releases : []) {
    yield [`deploy ${name}`, (model) => model.deploy(options)];
    if (kind !== 'disk' && options !== release)
      yield [`fail to deploy ${name}`, (model) => model.failDeployment(options)];
  }
  if (live.length === 0) return;
  yield ['CONFIG SET', (model) => model.configSet()];
  yield ['ten minutes', (model) => model.wait()];
}

/** Yields the violations in all histories that begin with these events. */
function* search(setup: Setup, first: SettingValues, history: readonly Event[]): Generator<string> {
  const model = new SettingsModel(setup, first);
  try {
    for (const [, run] of history) {
      run(model);
      model.checkState(false);
    }
  } catch (error) {
    return yield `${JSON.stringify([setup, first])} ${history.map(([name]) => name).join(', ')}: ${(error as Error).message}`;
  }
  if (history.length < depth) for (const event of eventsOf(model)) yield* search(setup, first, [...history, event]);
}

for (const [name, isServer, workerBytes] of [
  ['embedded nodes', false, 1_000],
  ['embedded nodes with smaller workers', false, 400],
  ['embedded nodes with workers that are too small for the data', false, 15],
  ['servers on unequal hosts', true, 400],
] as const)
  test(`no short history of ${name} breaks a promise about the stored settings`, () => {
    for (const kind of ['cluster', 'backup', 'disk'] as const)
      for (const [, options] of releases)
        for (const violation of search({ kind, isServer, workerBytes }, options, [])) assert.fail(violation);
  });
