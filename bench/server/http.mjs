// Measures HTTP on a cluster of three in-memory nodes. The references are minimal servers that hold their values in a
// Map. One uses node:http. The other one uses node:net with a minimal HTTP parser, which shows the limit of one thread
// of Node.js.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { eventually, freePort } from '#testing';
import { compare, need, wrkCase } from './load.mjs';

// The reference: the least that a cache with node:http has to do.
const bareSource = `
import { createServer } from 'node:http';
const map = new Map();
createServer((request, response) => {
  if (request.method === 'GET') {
    const value = map.get(request.url);
    response.writeHead(value ? 200 : 404, { 'content-length': value ? value.length : 0 });
    response.end(value);
    return;
  }
  const parts = [];
  request.on('data', (part) => parts.push(part));
  request.on('end', () => {
    map.set(request.url, parts.length === 1 ? parts[0] : Buffer.concat(parts));
    response.writeHead(200, { 'content-length': 0 });
    response.end();
  });
}).listen(Number(process.argv[2]), '127.0.0.1');
`;

const netSource = `
import { createServer } from 'node:net';
const map = new Map();
const head = (status, bytes) => 'HTTP/1.1 ' + status + '\\r\\ncontent-length: ' + bytes + '\\r\\n\\r\\n';
createServer((socket) => {
  socket.setNoDelay(true);
  socket.on('error', () => {});
  socket.on('data', (chunk) => {
    const text = chunk.latin1Slice();
    const key = text.slice(text.indexOf(' ') + 1, text.indexOf(' HTTP/'));
    if (text[0] === 'G') {
      const value = map.get(key);
      socket.write(value === undefined ? head('404 Not Found', 0) : head('200 OK', value.length) + value, 'latin1');
    } else {
      map.set(key, text.slice(text.indexOf('\\r\\n\\r\\n') + 4));
      socket.write(head('200 OK', 0), 'latin1');
    }
  });
}).listen(Number(process.argv[2]), '127.0.0.1');
`;

async function startBare(bench, name, source) {
  const [file, port] = [join(bench.folder, name), await freePort()];
  writeFileSync(file, source);
  const child = bench.start(process.execPath, [file, String(port)]);
  const url = `http://127.0.0.1:${port}`;
  await eventually(`${name} answers`, () => fetch(`${url}/`));
  return { url, servers: [child] };
}

export async function http(bench, options) {
  need('wrk');
  const bare = await startBare(bench, 'bare-http.mjs', bareSource);
  const net = await startBare(bench, 'bare-net.mjs', netSource);
  const nodes = await bench.cluster();
  const [first, second] = nodes.map(({ rpc }) => ({
    url: `http://127.0.0.1:${rpc}`,
    servers: nodes.map(({ child }) => child),
  }));
  const cases = [
    { name: 'POST node:http', ...bare, method: 'POST' },
    { name: 'POST leader', ...first, method: 'POST', of: 'POST node:http' },
    { name: 'POST follower', ...second, method: 'POST', of: 'POST node:http' },
    { name: 'POST node:net', ...net, method: 'POST' },
    { name: 'GET node:http', ...bare, method: 'GET' },
    { name: 'GET node:net', ...net, method: 'GET' },
    { name: 'GET local', ...first, method: 'GET', query: '?consistency=local', of: 'GET node:net' },
    {
      name: 'GET local, 16 at once',
      ...first,
      method: 'GET',
      query: '?consistency=local',
      atOnce: 16,
      of: 'GET local',
    },
    { name: 'GET linearizable, leader', ...first, method: 'GET', of: 'GET node:net' },
    { name: 'GET linearizable, follower', ...second, method: 'GET', of: 'GET node:net' },
  ];
  console.log('HTTP, 64 connections, 100-byte values, three nodes in memory');
  await compare(
    cases.map((one) => wrkCase(bench, one)),
    options,
    {
      'POST leader': 0.9,
      'POST follower': 0.75,
      'GET local': 0.85,
      'GET local, 16 at once': 3,
      'GET linearizable, leader': 0.7,
      'GET linearizable, follower': 0.7,
    },
  );
}
