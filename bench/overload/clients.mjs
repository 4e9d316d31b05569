// A client for each protocol, with the manual's timeout. Each function takes the servers' ports, and returns
// `send(count, key, isWrite)` and `close()`. HTTP and gRPC use minimal clients, which leave the CPU to the servers.
import http2 from 'node:http2';
import { connect } from 'node:net';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { Redis } from 'ioredis';

export const timeoutMs = 1_500;
/** The timeout that the manual advises for Redis clients of slow nodes. */
const patientTimeoutMs = 10_000;
const connections = 30;
const value = Buffer.alloc(1_000, 'v');
const ignore = () => {};

export const openers = {
  'redis-server': (ports) => redis(ports, timeoutMs),
  redis: (ports) => redis(ports, timeoutMs),
  'patient-redis': (ports) => redis(ports, patientTimeoutMs),
  http,
  grpc,
  client,
};

function redis(ports, socketTimeout) {
  const clients = Array.from({ length: connections }, (_, at) =>
    new Redis({ port: ports[at % ports.length], socketTimeout, connectTimeout: 500 }).on('error', ignore),
  );
  return {
    send: (count, key, isWrite) =>
      clients[count % connections][isWrite ? 'set' : 'getBuffer'](key, isWrite ? value : []),
    close: () => clients.map((client) => client.disconnect()),
  };
}

/** As in `fetch`, a request takes an idle connection or opens one, and a timeout closes it. */
function http(ports) {
  const pools = ports.map(() => []);
  const send = (count, key, isWrite) =>
    new Promise((resolve, reject) => {
      const pool = pools[count % ports.length];
      while (pool.at(-1)?.destroyed) pool.pop();
      const socket = pool.pop() ?? connect({ port: ports[count % ports.length], noDelay: true }).on('error', ignore);
      const timer = setTimeout(() => socket.destroy(), timeoutMs);
      let response = '';
      const read = (chunk) => {
        response += chunk.latin1Slice();
        const bodyAt = response.indexOf('\r\n\r\n') + 4;
        if (bodyAt < 4 || response.length < bodyAt + Number(/content-length: (\d+)/i.exec(response)?.[1] ?? 0)) return;
        clearTimeout(timer);
        pool.push(socket.off('data', read).off('close', reject));
        (/^HTTP\/1.1 (200|404)/.test(response) ? resolve : reject)();
      };
      const head = `${isWrite ? 'POST' : 'GET'} /${key} HTTP/1.1\r\nhost: localhost\r\n`;
      socket.on('data', read).on('close', reject);
      socket.write(isWrite ? `${head}content-length: ${value.length}\r\n\r\n${value}` : `${head}\r\n`);
    });
  return { send, close: () => pools.flat().map((socket) => socket.destroy()) };
}

function grpc(ports) {
  const sessions = [];
  // Field 1 of `GetRequest` and `SetRequest` is the key, and field 2 is the value. Lengths are varints.
  const valueField = Buffer.concat([Buffer.from([18, (value.length & 127) | 128, value.length >> 7]), value]);
  const send = (count, key, isWrite) =>
    new Promise((resolve, reject) => {
      const at = count % connections;
      if (!sessions[at] || sessions[at].closed || sessions[at].destroyed) {
        const url = `http://127.0.0.1:${ports[at % ports.length]}`;
        sessions[at] = http2.connect(url, { maxSessionMemory: 200 }).on('error', ignore);
      }
      const keyField = Buffer.from(`\n${String.fromCharCode(key.length)}${key}`);
      const message = Buffer.concat([Buffer.alloc(5), keyField, ...(isWrite ? [valueField] : [])]);
      message.writeUInt32BE(message.length - 5, 1);
      const stream = sessions[at].request({
        ':method': 'POST',
        ':path': `/dcache.v1.Cache/${isWrite ? 'Set' : 'Get'}`,
        'content-type': 'application/grpc',
        'grpc-timeout': `${timeoutMs}m`,
      });
      const timer = setTimeout(() => stream.close(http2.constants.NGHTTP2_CANCEL), timeoutMs);
      stream.on('trailers', (trailers) => trailers['grpc-status'] === '0' && resolve());
      stream.on('error', ignore).on('close', () => reject(clearTimeout(timer)));
      stream.resume().end(message);
    });
  return { send, close: () => sessions.map((session) => session.destroy()) };
}

async function client(ports, lib) {
  const { Client } = await import(pathToFileURL(join(lib, 'client.js')));
  const address = ports.map((port) => `127.0.0.1:${port}`);
  const clients = Array.from({ length: 4 }, () => new Client({ address, timeoutMs }));
  return {
    send: (count, key, isWrite) => (isWrite ? clients[count % 4].set(key, value) : clients[count % 4].get(key)),
    close: () => clients.map((one) => one.close()),
  };
}
