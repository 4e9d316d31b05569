/**
 * Every Redis command with keys needs the right to read or to write them, is known to client-side caching, and invalidates what it
 * changes. A new command fails here until it has a sample in `redis-keys.ts`.
 */
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import { eventually, temporaryDirectory } from '#testing';
import { Node } from '../support/harness.ts';
import { RespWire } from '../support/resp-wire.ts';
import { samples, setup, withoutSample } from './redis-keys.ts';

const [writerToken, readerToken] = ['a-token-that-may-write-1', 'a-token-that-may-read'];

interface Sample {
  readonly args: readonly string[];
  readonly read: readonly string[];
  readonly changed: readonly string[];
}

function parse(line: string): Sample {
  const words = line.split(' ');
  // The id of new entries is no key.
  const marked = (mark: string): string[] =>
    words.filter((one) => one[0] === mark && one.length > 1).map((one) => one.slice(1));
  const args = words.map((one) => (/^[<>]./.test(one) ? one.slice(1) : one));
  return { args, read: marked('<'), changed: marked('>') };
}

describe('each command with keys', () => {
  const folder = temporaryDirectory('dcache-keys-');
  const wires: RespWire[] = [];
  let node: Node;
  let other: RespWire;

  const connect = async (token: string): Promise<RespWire> => {
    const wire = new RespWire(node.rpcPort);
    wires.push(wire);
    assert.match(await wire.send('HELLO', '3', 'AUTH', 'default', token), /^%/);
    return wire;
  };
  const renew = async (): Promise<void> => {
    for (const line of setup) assert.doesNotMatch(await other.send(...line.split(' ')), /^-/, line);
  };
  /** Returns the keys of the messages that arrive before the reply to a PING. */
  const invalidated = async (wire: RespWire): Promise<readonly string[]> => {
    const keys: string[] = [];
    for (let got = await wire.send('PING'); got !== '+PONG\r\n'; got = await wire.next())
      keys.push(...got.split('\r\n').filter((_, at) => at > 4 && at % 2 === 1));
    return keys;
  };

  before(async () => {
    writeFileSync(join(folder, 'tokens'), `${writerToken}\nread ${readerToken}\n`);
    node = (await Node.create('n1', ['--resp', '--auth-token-file', join(folder, 'tokens')])).start('--bootstrap');
    await eventually('it answers', async () =>
      (await connect(writerToken)).send('SET', 'ready', '1').then((one) => one === '+OK\r\n'),
    );
    other = await connect(writerToken);
  });

  after(async () => {
    for (const wire of wires) wire.close();
    await node.kill();
  });

  test('has a sample', async () => {
    const described = await other.send('COMMAND');
    const names = [...described.matchAll(/\*10\r\n\$\d+\r\n(\S+)\r\n:-?\d+\r\n[~*]\d+\r\n((?:\+\S+\r\n)*):(\d+)/g)];
    assert.ok(names.length > 200);
    const known = new Set(
      samples.flatMap((line) => {
        const [name, subcommand] = line.toLowerCase().split(' ');
        return [name!, `${name}|${subcommand}`];
      }),
    );
    const missing = names.filter(([, , flags, firstKey]) => firstKey !== '0' || flags!.includes('movablekeys'));
    assert.deepEqual(
      missing.map(([, name]) => name!).filter((name) => !known.has(name) && !withoutSample.has(name)),
      [],
    );
  });

  test('is refused without the right to read or write', async () => {
    const [stranger, reader] = [new RespWire(node.rpcPort), await connect(readerToken)];
    wires.push(stranger);
    for (const line of samples) {
      const { args, changed } = parse(line);
      await renew();
      assert.match(await stranger.send(...args), /^-NOAUTH /, line);
      // These can store their result, so Redis, too, counts them as writes.
      const isWrite = changed.length > 0 || /^(SORT|GEORADIUS(BYMEMBER)?)$/.test(args[0]!);
      const reply = await reader.send(...args);
      if (isWrite) assert.match(reply, /^-NOPERM /, line);
      else assert.doesNotMatch(reply, /^-/, line);
    }
    assert.equal(await reader.send('UNWATCH'), '+OK\r\n');
  });

  test('is known to client-side caching, for each key that it reads', async () => {
    for (const line of samples) {
      const { args, read, changed } = parse(line);
      if (changed.length > 0 || args[0] === 'WATCH') continue;
      await renew();
      const wire = await connect(writerToken);
      assert.equal(await wire.send('CLIENT', 'TRACKING', 'ON'), '+OK\r\n');
      assert.doesNotMatch(await wire.send(...args), /^-/, line);
      assert.deepEqual(await invalidated(wire), [], `${line} changes nothing`);
      for (const key of read) {
        await other.send('DEL', key);
        await other.send('SET', key, 'new');
        const seen: string[] = [];
        await eventually(`${line} has read ${key}`, async () => seen.push(...(await invalidated(wire))) > 0);
        assert.deepEqual(seen, [key], line);
      }
      wire.close();
    }
  });

  test('invalidates each key that it changes, and no other', async () => {
    for (const line of samples) {
      const { args, read, changed } = parse(line);
      if (changed.length === 0) continue;
      await renew();
      const wire = await connect(writerToken);
      assert.equal(await wire.send('CLIENT', 'TRACKING', 'ON'), '+OK\r\n');
      for (const key of [...read, ...changed]) await wire.send('TYPE', key);
      assert.doesNotMatch(await other.send(...args), /^-/, line);
      const seen: string[] = [];
      await eventually(`${line} has changed ${changed}`, async () => {
        seen.push(...(await invalidated(wire)));
        return changed.every((key) => seen.includes(key));
      });
      assert.deepEqual(seen.toSorted(), changed.toSorted(), line);
      wire.close();
    }
  });

  test('a read token redirects invalidations only to a connection with the same token that asks for them', async () => {
    const [reader, own, writer] = [await connect(readerToken), await connect(readerToken), await connect(writerToken)];
    const redirect = async (target: RespWire): Promise<string> =>
      reader.send('CLIENT', 'TRACKING', 'ON', 'BCAST', 'REDIRECT', (await target.send('CLIENT', 'ID')).slice(1, -2));
    for (const wire of [reader, own, writer]) await wire.send('HELLO', '3');
    assert.match(await redirect(own), /^-NOPERM/);
    for (const wire of [own, writer]) await wire.send('SUBSCRIBE', '__redis__:invalidate');
    assert.match(await redirect(writer), /^-NOPERM/);
    assert.equal(await redirect(own), '+OK\r\n');
    await other.send('SET', 'redirected', '1');
    assert.match(await own.next(), /invalidate.*redirected/s);
    await own.send('AUTH', writerToken);
    await other.send('SET', 'redirected', '2');
    assert.match(await reader.next(), /tracking-redir-broken/);
    await reader.send('CLIENT', 'TRACKING', 'OFF');
  });
});
