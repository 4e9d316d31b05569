// The cases, and the highest percentages of failed requests in the first 8 s and in the last 10 s of their faults.

const faults = ['killed', 'vanished', 'frozen', 'cut-off', 'one-link', 'hung-disk', 'slow-disk', 'restarted'];

export const cases = faults.flatMap((fault) =>
  ['leader', 'follower'].flatMap((role) =>
    (fault.endsWith('disk') || fault === 'restarted' ? ['disk'] : ['disk', 'memory']).map((storage) => ({
      name: `${fault}/${role}/${storage}`,
      fault,
      role,
      storage,
    })),
  ),
);

/** The faults of a Redis primary. They have no limits. */
export const redisCases = ['killed', 'vanished', 'frozen', 'cut-off', 'hung-disk'].map((fault) => ({
  name: `${fault}/leader/redis`,
  fault,
  role: 'leader',
  storage: 'redis',
}));

/**
 * The limits for the first 8 s of the clients that cannot leave a node themselves, as `[leader, follower]`. They are the
 * highest results of 0.11.0, which vary by a few points with the phase of HAProxy's checks.
 * ioredis with its default timeouts has no limit if the node has stopped running.
 */
const firstLimits = {
  // HAProxy does not repeat an HTTP request that the node was handling when it was killed.
  killed: { sentinel: [0, 0], balanced: [0, 0], service: [0, 0], http: [1, 1] },
  // HAProxy needs up to 4 s for two checks that time out. A third of the requests in the first half of that time are 9%,
  // whatever the servers are.
  vanished: { http: [9, 9] },
  frozen: { http: [16, 16] },
  // A follower becomes unready up to 1.5 s after it has lost its leader, and HAProxy needs up to 2 s more. A third of
  // the requests in that time are 15%.
  'cut-off': { sentinel: [100, 0], balanced: [29, 27], service: [34, 34], http: [12, 15] },
  'one-link': { sentinel: [0, 0], balanced: [27, 27], service: [34, 34], http: [15, 15] },
  'hung-disk': { sentinel: [18, 0], balanced: [26, 19], service: [34, 34], http: [24, 15] },
};
/** The highest percentage of requests that take more than 250 ms, while one disk is slow. */
const maxSlowPercent = 2;

function firstLimitOf({ fault, role }, client) {
  if (client === 'client') return 0;
  if (['haproxy+recipe', 'nginx+recipe'].includes(client)) return 0;
  if (client.endsWith('+recipe')) return 10;
  if (fault === 'restarted') return client === 'grpc-round-robin' ? 0 : undefined;
  // Only a node that is still running can send its clients away.
  if (client === 'grpc-service') return ['frozen', 'vanished'].includes(fault) ? undefined : 20;
  if (client === 'watch') return 15;
  if (client.endsWith('+timeouts')) return 10;
  return firstLimits[fault][client]?.[role === 'leader' ? 0 : 1];
}

/** Returns a text for each limit that the results exceed. */
export function findExcesses(oneCase, results) {
  if (oneCase.storage === 'redis') return [];
  return Object.entries(results).flatMap(([client, { first, last, slow }]) => {
    if (oneCase.fault === 'slow-disk')
      return slow > maxSlowPercent ? `${client} had ${slow}% slow requests, but the limit is ${maxSlowPercent}%` : [];
    const limit = firstLimitOf(oneCase, client);
    if (limit === undefined) return [];
    return [
      ...(first > limit ? [`${client} failed ${first}% at first, but the limit is ${limit}%`] : []),
      ...(last > 0 ? [`${client} still failed ${last}% at the end`] : []),
    ];
  });
}
