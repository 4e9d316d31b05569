// One process of the application. With an embedded node or bcache, it is also a member of the cluster.
import { openApi } from './apis.mjs';
import { serveCalls } from './calls.mjs';
import { Traffic } from './traffic.mjs';

let api;
let traffic;
let events = 0;

serveCalls({
  async open(scenario, settings) {
    api = await openApi(scenario.api, settings);
    traffic = new Traffic(scenario, api);
    if (api.stop) process.on('SIGTERM', () => api.stop().finally(() => process.exit()));
  },
  status: () => api.status(),
  subscribe: () => api.subscribe(() => events++),
  events: () => events,
  age: () => traffic.age(),
  run: (seconds) => traffic.run(seconds),
});
