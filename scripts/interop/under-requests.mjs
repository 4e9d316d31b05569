import { setTimeout } from 'node:timers/promises';

/**
 * Calls `request` repeatedly while `deploy` runs, and rejects if either fails. `deploy` receives a function that waits
 * for the current request, as a load balancer does before a server stops.
 */
export async function underRequests(request, deploy) {
  const failures = [];
  let isOver = false;
  let current;
  const load = (async () => {
    for (let count = 0; !isOver; count++) {
      current = request(count).catch((error) => failures.push(error));
      await current;
      await setTimeout(50);
    }
  })();
  try {
    await deploy(() => current);
  } finally {
    isOver = true;
    await load;
  }
  if (failures.length > 0)
    throw new Error(`${failures.length} requests failed, first: ${failures[0].stack} ${failures[0].cause ?? ''}`);
}
