import assert from 'node:assert/strict';
import { test } from 'node:test';
import { lendBuffer, returnTied, SeededRandom } from '#base';
import { RespRequestReader } from './request.ts';
import { requestBytes } from './request-bytes.ts';

test('large arguments do not depend on the chunks, and stay intact while the buffers of others are used again', () => {
  const random = new SeededRandom(1);
  const below = (max: number): number => Math.floor(random.next() * max);
  for (let run = 0; run < 300; run++) {
    const commands = Array.from({ length: 6 }, () =>
      Array.from({ length: 1 + below(4) }, () =>
        Buffer.alloc([3, 9_000, 9_000, 30_000][below(4)]! + below(9), below(256)),
      ),
    );
    const reader = new RespRequestReader({ maxArgumentBytes: 1e6, maxCommandBytes: 1e6 });
    const kept: [found: readonly Uint8Array[], sent: readonly Buffer[]][] = [];
    const same = (found: readonly Uint8Array[], sent: readonly Buffer[]): void =>
      assert.ok(found.length === sent.length && sent.every((one, at) => one.equals(found[at]!)));
    let count = 0;
    const read = (): void => {
      for (let args = reader.next(); args; args = reader.next()) {
        same(args, commands[count]!);
        if (below(2) === 0) args.forEach(returnTied);
        else kept.push([args, commands[count]!]);
        count++;
      }
    };
    const parts = commands.map(requestBytes);
    for (const part of below(2) === 0 ? parts : [Buffer.concat(parts)])
      for (let at = 0; at < part.length;) {
        const chunk = lendBuffer(Math.min(part.length - at, [1, 9_010, 9_010, 20_000][below(4)]! + below(40)));
        at += part.copy(chunk, 0, at);
        reader.push(chunk);
        if (below(4) > 0) read();
      }
    read();
    assert.deepEqual([count, reader.heldBytes], [commands.length, 0]);
    for (const [found, sent] of kept) same(found, sent);
  }
});
