// Records the scripts that BullMQ sends to Redis, with their replies.
import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import { encoded } from '../redis.mjs';

/** The end of the RESP2 value at `at`, or -1 if it is incomplete. */
function endOf(bytes, at) {
  let end = bytes.indexOf('\n', at) + 1;
  if (end === 0) return -1;
  const kind = String.fromCharCode(bytes[at]);
  const count = '$*'.includes(kind) ? Number(bytes.toString('latin1', at + 1, end)) : -1;
  if (count < 0) return end;
  if (kind === '$') return end + count + 2 <= bytes.length ? end + count + 2 : -1;
  for (let left = count; left > 0 && end >= 0; left--) end = endOf(bytes, end);
  return end;
}

/** Calls `take` with the bytes of each request or reply. */
export function onEachValue(socket, take) {
  let rest = Buffer.alloc(0);
  socket.on('data', (chunk) => {
    rest = rest.length > 0 ? Buffer.concat([rest, chunk]) : chunk;
    for (let end = endOf(rest, 0); end > 0; end = endOf(rest, 0)) {
      take(rest.subarray(0, end));
      rest = rest.subarray(end);
    }
  });
}

const callOf = (...words) => ({ request: Buffer.from(encoded(words)) });
const nameOf = ({ request }) => request.toString('latin1', 0, 40).split('\r\n')[2].toLowerCase();

/** Returns the calls that prepare a server, and the phases of one round. A round resets the job ids, so it can be repeated. */
export async function record({ Queue, Worker, Redis }, port, jobs) {
  const seen = [];
  const proxy = createServer({ noDelay: true }, (client) => {
    const server = connect({ port, host: '127.0.0.1', noDelay: true });
    const unanswered = [];
    onEachValue(client, (request) => {
      unanswered.push({ request });
      seen.push(unanswered.at(-1));
    });
    onEachValue(server, (reply) => Object.assign(unanswered.shift(), { reply }));
    for (const socket of [client, server]) socket.on('error', () => {});
    client.pipe(server).pipe(client);
  });
  await once(proxy.listen(0, '127.0.0.1'), 'listening');
  const connection = new Redis(proxy.address().port, '127.0.0.1', { maxRetriesPerRequest: null, protocol: 2 });
  const queue = new Queue('q', { connection, defaultJobOptions: { removeOnComplete: true } });
  const take = (names) => seen.splice(0).filter((call) => names.test(nameOf(call)));
  const add = async (count) => {
    for (let done = 0; done < count; done++) await queue.add('j', { to: 'a' });
  };
  const run = async (count, concurrency) => {
    const worker = new Worker('q', async () => {}, {
      connection,
      concurrency,
      skipStalledCheck: true,
      skipLockRenewal: true,
    });
    let left = count;
    await new Promise((resolve) => worker.on('completed', () => --left === 0 && resolve()));
    await worker.close();
  };
  await add(2);
  await run(2, 1);
  const setup = [...take(/^(hm?set|eval|evalsha)$/).map(({ request }) => ({ request })), callOf('set', 'key', 'value')];
  const phases = [];
  for (const together of [1, 20]) {
    const suffix = together > 1 ? `, ${together} at once` : '';
    await connection.del('bull:q:id');
    phases.push({ together: 1, calls: [callOf('del', 'bull:q:id')] });
    await add(jobs);
    phases.push({ name: `add${suffix}`, together, calls: take(/^evalsha$/) });
    await run(jobs, together);
    phases.push({ name: `run${suffix}`, together, calls: take(/^evalsha$/) });
  }
  const get = { ...callOf('get', 'key'), reply: Buffer.from('$5\r\nvalue\r\n') };
  phases.push({ name: 'GET', together: 1, calls: new Array(jobs).fill(get) });
  await connection.flushall();
  connection.disconnect();
  proxy.close();
  return { setup, phases };
}
