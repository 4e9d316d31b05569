import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect } from 'node:net';
import { test } from 'node:test';
import { eventually } from '#testing';
import { startRedis } from './redis.ts';

test('a pipeline of writes gets the replies that it gets one by one', async () => {
  const requests = [
    ...[
      'INCR n',
      'INCRBY n 5',
      'INCR n',
      'APPEND n 1',
      'HSET n a 1',
      'SET n 3 GET',
      'INCR n',
      'GETSET n x',
      'INCR n',
      'GET n',
    ],
    ...[
      'HSET h a 1',
      'HSET h a 2 b 3',
      'HINCRBY h a 5',
      'HDEL h b c',
      'INCR h',
      'HSET h a',
      'HLEN h',
      'DEL h',
      'HSETNX h a 1',
    ],
    ...[
      'RPUSH l a b',
      'LPUSH l c',
      'LPOP l',
      'RPOP l 2',
      'RPUSH l x',
      'MSET l 5',
      'INCR l',
      'SADD s a b',
      'SADD s b c',
      'SREM s a',
    ],
    ...[
      'SETRANGE t 3 x',
      'SETBIT t 7 1',
      'EXPIRE t 100',
      'PERSIST t',
      'EXPIRE t 0',
      'PERSIST t',
      'SETNX t 1',
      'SETNX t 2',
      'GETDEL t',
    ],
  ];
  const answers = async (areTogether: boolean): Promise<string> => {
    const redis = await startRedis();
    const socket = connect(Number(new URL(redis.url).port), '127.0.0.1').setEncoding('latin1');
    try {
      await once(socket, 'connect');
      let answer = '';
      socket.on('data', (text) => {
        answer += text;
      });
      const end = '$3\r\nend\r\n';
      for (const request of areTogether ? [requests.join('\r\n')] : requests) {
        socket.write(`${request}\r\nECHO end\r\n`);
        await eventually('the last reply', () => answer.endsWith(end));
        answer = answer.slice(0, -end.length);
      }
      return answer;
    } finally {
      socket.destroy();
      await redis.stop();
    }
  };
  assert.equal(await answers(true), await answers(false));
});
