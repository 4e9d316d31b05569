import 'reflect-metadata';
import { CACHE_MANAGER, CacheModule } from '@nestjs/cache-manager';
import { Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { createCache } from 'dcache/bcache';
import { KeyvBcache } from 'dcache/bcache/keyv';
import { Keyv } from 'keyv';
import { expect, test } from 'vitest';

test('the cache module of NestJS keeps its values in bcache', async () => {
  const cache = await createCache();
  const stores = [new Keyv({ store: new KeyvBcache(cache), namespace: 'nest' })];
  class App {}
  Module({ imports: [CacheModule.register({ isGlobal: true, stores })] })(App);
  const app = await NestFactory.createApplicationContext(App, { logger: false });
  const manager = app.get(CACHE_MANAGER);
  await manager.set('user', { name: 'Ada' }, 60_000);
  expect(await manager.get('user')).toEqual({ name: 'Ada' });
  expect([...cache.keys()]).toEqual(['nest:user']);
  expect(await manager.wrap('user', () => 'another')).toEqual({ name: 'Ada' });
  await manager.del('user');
  expect(cache.stats().keys).toBe(0);
  await manager.set('short', 1, 20);
  await expect.poll(() => manager.get('short')).toBe(undefined);
  await app.close();
  await cache.close();
});
