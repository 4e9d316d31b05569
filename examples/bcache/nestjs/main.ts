import 'reflect-metadata';
import { Controller, Get, Global, Module, type OnApplicationShutdown, Param } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { Cache, createCache } from 'dcache/bcache';

const { PORT = '3000', CACHE_CLUSTER = 'shop', CACHE_LISTEN = '127.0.0.1:12345', CACHE_PEERS = '' } = process.env;

/** Provides one cache for the whole application. Its class is its token. */
@Global()
@Module({
  providers: [
    {
      provide: Cache,
      useFactory: () =>
        createCache({
          cluster: CACHE_CLUSTER,
          listen: CACHE_LISTEN,
          peers: CACHE_PEERS.split(',').filter((peer) => peer !== ''),
        }),
    },
  ],
  exports: [Cache],
})
class BcacheModule implements OnApplicationShutdown {
  constructor(private readonly cache: Cache<unknown>) {}

  onApplicationShutdown(): Promise<void> {
    return this.cache.close();
  }
}

@Controller('users')
class UsersController {
  constructor(private readonly cache: Cache<unknown>) {}

  @Get(':id')
  find(@Param('id') id: string): Promise<{ id: string; name: string }> {
    return this.cache.getOrSet(`user:${id}`, () => this.load(id), { ttl: '5m' });
  }

  /** Stands for the database. */
  private async load(id: string): Promise<{ id: string; name: string }> {
    return { id, name: `loaded by ${process.pid}` };
  }
}

@Module({ imports: [BcacheModule], controllers: [UsersController] })
class AppModule {}

async function main(): Promise<void> {
  const app = await NestFactory.create(AppModule, { logger: ['error', 'warn'] });
  // Without this line NestJS does not call onApplicationShutdown after SIGTERM.
  app.enableShutdownHooks();
  // Otherwise a proxy could go on to send requests on its open connections.
  process.once('SIGTERM', () => setInterval(() => app.getHttpServer().closeIdleConnections(), 100).unref());
  await app.listen(PORT);
  console.log(`listening on port ${new URL(await app.getUrl()).port}`);
}

void main();
