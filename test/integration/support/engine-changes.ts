import assert from 'node:assert/strict';
import { slotOf } from '#protocol/commands';
import { eventually } from '#testing';
import type { RedisEngine } from './redis-engine.ts';

type Server = RedisEngine['nodes'][number];

/** Returns the strings in a raw RESP2 reply. */
export function stringsOf(reply: string): string[] {
  return reply.split('\r\n').filter((line) => line !== '' && !/^[*$]/.test(line));
}

/** Changes a Redis Cluster in the ways that an operator or a failure does. */
export class EngineChanges {
  readonly #engine: RedisEngine;

  constructor(engine: RedisEngine) {
    this.#engine = engine;
  }

  /** Returns the primary that holds a hash tag. */
  async ownerOf(tag: string): Promise<Server> {
    for (const server of this.#engine.nodes)
      if ((await server.wire.send('EXISTS', `{${tag}}`)).startsWith(':')) return server;
    throw new Error(`no server owns the tag ${tag}`);
  }

  async replicaOf(primary: Server): Promise<Server> {
    for (const server of this.#engine.nodes)
      if ((await server.wire.send('INFO', 'replication')).includes(`master_port:${primary.port}\r`)) return server;
    throw new Error(`the server on port ${primary.port} has no replica`);
  }

  async primaries(): Promise<Server[]> {
    const roles = await Promise.all(this.#engine.nodes.map(isPrimary));
    return this.#engine.nodes.filter((_, at) => roles[at]);
  }

  /** Migrates the slot of a hash tag, a few keys at a time. */
  async move(tag: string, to: Server): Promise<void> {
    const from = await this.ownerOf(tag);
    if (from === to) return;
    const slot = `${slotOf(Buffer.from(tag))}`;
    const [fromId, toId] = [await idOf(from), await idOf(to)];
    assert.equal(await to.wire.send('CLUSTER', 'SETSLOT', slot, 'IMPORTING', fromId), '+OK\r\n');
    assert.equal(await from.wire.send('CLUSTER', 'SETSLOT', slot, 'MIGRATING', toId), '+OK\r\n');
    for (;;) {
      const keys = stringsOf(await from.wire.send('CLUSTER', 'GETKEYSINSLOT', slot, '20'));
      if (keys.length === 0) break;
      assert.match(
        await from.wire.send('MIGRATE', '127.0.0.1', `${to.port}`, '', '0', '30000', 'KEYS', ...keys),
        /^\+/,
      );
    }
    for (const server of [to, from]) await server.wire.send('CLUSTER', 'SETSLOT', slot, 'NODE', toId);
    await this.settled();
  }

  async failOver(primary: Server): Promise<void> {
    const replica = await this.replicaOf(primary);
    assert.equal(await replica.wire.send('CLUSTER', 'FAILOVER'), '+OK\r\n');
    await eventually('the replica has taken over', () => isPrimary(replica));
    await this.settled();
  }

  /** Kills a primary, and restarts it once its replica has taken over. */
  async crash(primary: Server): Promise<void> {
    const replica = await this.replicaOf(primary);
    primary.child.kill('SIGKILL');
    await eventually('the replica has taken over', () => isPrimary(replica));
    await this.#engine.restart(this.#engine.nodes.indexOf(primary));
    await this.settled();
  }

  /** Waits until the servers agree, and every replica is connected. */
  async settled(): Promise<void> {
    await this.#engine.settled();
    for (const { wire } of this.#engine.nodes)
      await eventually('the server replicates', async () => {
        const isLinked = /state=online|master_link_status:up/.test(await wire.send('INFO', 'replication'));
        return isLinked && /cluster_state:ok/.test(await wire.send('CLUSTER', 'INFO'));
      });
  }

  /** Deletes the replies that the engine stores for only a short time, as if that time had passed. */
  async expireStoredReplies(): Promise<void> {
    for (const { wire } of await this.primaries()) {
      const keys = stringsOf(await wire.send('KEYS', 'dcache:once:*.*'));
      const ttls = await wire.pipeline(keys.map((key) => ['TTL', key]));
      await wire.pipeline(keys.filter((_, at) => Number(ttls[at]!.slice(1)) <= 20).map((key) => ['DEL', key]));
    }
  }
}

async function idOf({ wire }: Server): Promise<string> {
  return stringsOf(await wire.send('CLUSTER', 'MYID'))[0]!;
}

async function isPrimary({ wire }: Server): Promise<boolean> {
  return /role:master/.test(await wire.send('INFO', 'replication'));
}
