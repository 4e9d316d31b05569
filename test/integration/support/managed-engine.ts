import { connect, createServer } from 'node:net';
import type { TestContext } from 'node:test';
import { ReplyReader, requestBytes } from '#protocol/commands';
import { eventually, freePort } from '#testing';
import { RedisEngine } from './redis-engine.ts';

/** The limit of ElastiCache Serverless. */
const maxArguments = 3_999;

/** Commands that ElastiCache, MemoryDB, Memorystore, Azure Managed Redis or Redis Cloud does not offer. */
const unavailableCommands = new RegExp(
  `^(${[
    ...['acl', 'asking', 'bgrewriteaof', 'bgsave', 'commandlog', 'config', 'debug', 'fcall', 'fcall_ro', 'function'],
    ...['keys', 'lastsave', 'latency', 'memory', 'migrate', 'module', 'monitor', 'move', 'object', 'psubscribe'],
    ...['psync', 'punsubscribe', 'readonly', 'replicaof', 'reset', 'role', 'save', 'script kill', 'select', 'shutdown'],
    ...['slaveof', 'slowlog', 'swapdb', 'sync', 'unwatch', 'wait', 'watch', 'client \\S+'],
    'cluster (?!info|keyslot|nodes|slots)\\S+',
  ].join('|')})( |$)`,
);

export interface ManagedEngine {
  readonly url: string;
  /** The commands that have violated a limit. */
  readonly rejected: ReadonlySet<string>;
}

/**
 * Starts a stand-in for managed services, which enforces the limits of all of them. It is a proxy in front of a cluster
 * with one shard, so the keys of a script must share a slot. Scripts need a key, and may not call TIME.
 *
 * With `hidesShards`, it presents itself as a single server, as Redis Cloud and Azure's Enterprise clustering policy do.
 */
export async function startManagedEngine(
  t: TestContext,
  { hidesShards }: { readonly hidesShards: boolean },
): Promise<ManagedEngine> {
  const [port, busPort] = [await freePort(), await freePort()];
  const flags = ['--cluster-enabled', 'yes', '--cluster-port', `${busPort}`, '--cluster-announce-port', `${port}`];
  const engine = await RedisEngine.start(1, flags);
  t.after(() => engine.stop());
  const { wire, port: serverPort } = engine.nodes[0]!;
  await wire.send('CLUSTER', 'ADDSLOTSRANGE', '0', '16383');
  await wire.send('ACL', 'SETUSER', 'default', '-time');

  const rejected = new Set<string>();
  const filter = (args: readonly Uint8Array[]): readonly (Uint8Array | string)[] => {
    const [name, second, third] = args.slice(0, 3).map((arg) => Buffer.from(arg).toString().toLowerCase());
    const violation =
      unavailableCommands.exec(`${name} ${second ?? ''}`)?.[1] ??
      (args.length > maxArguments ? `${name} with ${args.length} arguments` : undefined) ??
      (name!.startsWith('eval') && third === '0' ? `${name} without keys` : undefined) ??
      (hidesShards && name === 'cluster' ? name : undefined);
    if (violation === undefined) return args;
    rejected.add(violation);
    // The server replies that it does not know this command, at the right position among the other replies.
    return [`unavailable-${name}`];
  };
  const proxy = createServer({ noDelay: true }, (near) => {
    const far = connect({ port: serverPort, host: '127.0.0.1', noDelay: true });
    const reader = new ReplyReader(Number.POSITIVE_INFINITY);
    for (const socket of [near, far]) socket.on('error', () => {}).on('close', () => near.destroy() && far.destroy());
    near.on('data', (bytes: Buffer) => {
      reader.push(bytes);
      for (let args = reader.next(); args !== undefined; args = reader.next())
        far.write(requestBytes(filter(args as readonly Uint8Array[])));
    });
    far.setEncoding('latin1').on('data', (text: string) => {
      near.write(hidesShards ? text.replace('mode\r\n$7\r\ncluster', 'mode\r\n$10\r\nstandalone') : text, 'latin1');
    });
  });
  await new Promise<void>((resolve) => proxy.listen(port, '127.0.0.1', resolve));
  t.after(() => proxy.close());
  await eventually('the cluster is up', async () => /cluster_state:ok/.test(await wire.send('CLUSTER', 'INFO')));
  return { url: `redis://127.0.0.1:${port}`, rejected };
}
