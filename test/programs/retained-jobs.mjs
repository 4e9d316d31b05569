// Finished jobs as BullMQ leaves them, written at a tenth of the cost of running them.

export const payloadOf = (id) => ({ to: `user${id}@example.com`, template: 'welcome', text: 'x'.repeat(150) });

const batchJobs = 200;

/** Adds completed jobs to a queue until there are `count` more, or the store refuses one. `client` is of ioredis. */
export async function retainJobs(client, queue, count) {
  const prefix = `bull:${queue}:`;
  const first = (await client.incrby(`${prefix}id`, count)) - count + 1;
  const yesterdayMs = Date.now() - 86_400_000;
  for (let done = 0; done < count; done += batchJobs) {
    const ids = Array.from({ length: Math.min(batchJobs, count - done) }, (_, at) => first + done + at);
    const pipeline = client.pipeline().zadd(`${prefix}completed`, ...ids.flatMap((id) => [yesterdayMs + id, id]));
    for (const id of ids) {
      const timestamp = yesterdayMs + id;
      const data = JSON.stringify(payloadOf(id));
      pipeline.hset(prefix + id, {
        name: 'mail',
        data,
        opts: '{"attempts":0}',
        timestamp,
        delay: 0,
        priority: 0,
        processedOn: timestamp,
        ats: 1,
        atm: 1,
        returnvalue: 'null',
        finishedOn: timestamp,
      });
    }
    if ((await pipeline.exec()).some(([error]) => error)) return;
  }
}
