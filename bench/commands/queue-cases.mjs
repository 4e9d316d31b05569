// Cases of BullMQ. The worker takes its jobs by hand, so that all stores get the same commands.
import { list } from './command-cases.mjs';

const small = { to: 'ada@example.com' };
const nothing = async () => {};

function open(connection, { atEnd, FlowProducer, Queue, Worker }) {
  const queue = new Queue('q', { connection, defaultJobOptions: { removeOnComplete: 100 } });
  const worker = new Worker('q', null, { connection, autorun: false, lockDuration: 600_000 });
  const flows = new FlowProducer({ connection });
  atEnd(() => Promise.all([queue.close(), worker.close(true), flows.close()]));
  const take = () => worker.getNextJob('token', { block: false });
  const finish = async (result = 'ok') => (await take()).moveToCompleted(result, 'token', false);
  return { connection, queue, flows, take, finish };
}

function repeated(name, size, fill, run) {
  async function setUp(connection, n, context) {
    const tools = open(connection, context);
    await fill(tools, n);
    return (i) => run(tools, n, i);
  }
  return { name: `BullMQ: ${name}`, size, setUp };
}
const single = (...args) => ({ ...repeated(...args), isOnce: true });

const jobs =
  (optionsOf) =>
  async ({ queue }, n) => {
    for (let from = 0; from < n; from += 500)
      await queue.addBulk(
        list(Math.min(500, n - from), (i) => ({ name: 'mail', data: small, opts: optionsOf(from + i) })),
      );
  };
const waiting = jobs(() => ({}));
const delayed = jobs((i) => ({ delay: 3_600_000 + i }));
const prioritized = jobs((i) => ({ priority: 1 + (i % 10) }));

/** Writes finished jobs directly, which is much faster than running them. */
const finished =
  (state) =>
  async ({ connection }, n) => {
    const atMs = Date.now() - 3_600_000;
    const fields = {
      name: 'mail',
      data: JSON.stringify(small),
      opts: '{"attempts":0}',
      timestamp: atMs,
      processedOn: atMs,
      finishedOn: atMs,
    };
    for (let from = 0; from < n; from += 500) {
      const ids = list(Math.min(500, n - from), (i) => from + i);
      await connection.pipeline(ids.map((id) => ['hset', `bull:q:old${id}`, fields])).exec();
      await connection.zadd(`bull:q:${state}`, ...ids.flatMap((id) => [atMs + id, `old${id}`]));
    }
  };

async function addAndRun({ queue, finish }, data, options, result) {
  await queue.add('mail', data, options);
  await finish(result);
}

export const queueCases = [
  repeated('add and run, n waiting', 500, waiting, (q) => addAndRun(q, small)),
  repeated('add and run, payload of n bytes', 5_000, nothing, (q, n) => addAndRun(q, { text: 'x'.repeat(n) })),
  repeated('add and run, large payload of n bytes', 100_000, nothing, (q, n) => addAndRun(q, { text: 'x'.repeat(n) })),
  repeated('add and run, result of n bytes', 10_000, nothing, (q, n) => addAndRun(q, small, {}, 'x'.repeat(n))),
  repeated('add and run, n prioritized', 500, prioritized, (q, _, i) =>
    addAndRun(q, small, { priority: 1 + (i % 10) }),
  ),
  repeated('add and remove, n delayed', 500, delayed, async ({ queue }) =>
    (await queue.add('mail', small, { delay: 60_000 })).remove(),
  ),
  repeated('add, getState and remove, n waiting', 1_000, waiting, async ({ queue }) => {
    const job = await queue.add('mail', small, { lifo: true });
    await job.getState();
    await job.remove();
  }),
  repeated('addBulk of n jobs', 100, nothing, waiting),
  repeated('add a flow with n children', 50, nothing, ({ flows }, n) =>
    flows.add({
      name: 'parent',
      queueName: 'q',
      children: list(n, () => ({ name: 'child', queueName: 'q', data: small })),
    }),
  ),
  repeated('add and run a flow with n children', 5, nothing, async ({ flows, finish }, n) => {
    await flows.add({
      name: 'parent',
      queueName: 'q',
      children: list(n, () => ({ name: 'child', queueName: 'q', data: small })),
    });
    for (let i = 0; i <= n; i++) await finish();
  }),
  repeated('getJobs, n completed', 500, finished('completed'), ({ queue }) => queue.getJobs(['completed'])),
  repeated('poll of a dashboard, n completed', 1_000, finished('completed'), async ({ queue }) => {
    await queue.getJobCounts();
    await queue.isPaused();
    await queue.getJobs(['completed'], 0, 9);
  }),
  single('promoteJobs, n delayed', 500, delayed, ({ queue }) => queue.promoteJobs()),
  single('retryJobs, n failed', 1_000, finished('failed'), ({ queue }) => queue.retryJobs()),
  single('clean, n completed', 2_000, finished('completed'), ({ queue }) => queue.clean(0, 0)),
  single('clean, n waiting', 500, waiting, ({ queue }) => queue.clean(0, 0, 'wait')),
  single('removeOnComplete drops n jobs', 2_000, finished('completed'), (q) => addAndRun(q, small)),
  single('drain, n waiting', 1_000, waiting, ({ queue }) => queue.drain()),
  single('obliterate, n completed', 2_000, finished('completed'), ({ queue }) => queue.obliterate()),
];
