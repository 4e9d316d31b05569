// The requests of the key pattern `crawled`: popular keys are read all the time, and nothing is written while a job
// reads all other keys once. Then one large value arrives.

const popularShare = 0.05;
const largeValueShare = 0.12;
/** The time of the large write, from the beginning of the warm-up. */
const writeAtSeconds = 10;

/**
 * Starts a request for each call of `next`, and yields a promise of its hits. Only the popular keys count. The keys are
 * those that `Traffic.age` has written, and the newest of them are popular, because every policy has kept these.
 */
export function* crawl(api, { rate, capacity }, limitBytes) {
  const popularCount = Math.ceil(popularShare * capacity);
  const idleCount = 2 * capacity - popularCount;
  const read = async (n) => Boolean(await api.get(`old:${n}`));
  const write = async () => api.set('key:export', Buffer.alloc(Math.round(largeValueShare * limitBytes), 'value'));
  const noHits = () => [];
  // The job starts after a second, when each popular key has been read.
  for (let at = 0, crawled = 0, popular = 0; ; at++)
    if (at === writeAtSeconds * rate) yield write().then(noHits);
    else if (at >= rate && at % 2 === 0 && crawled < idleCount) yield read(crawled++).then(noHits);
    else yield read(idleCount + (popular++ % popularCount)).then((isHit) => [isHit]);
}
