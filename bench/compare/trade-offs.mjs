// The ways in which the working tree is intentionally worse than the last release. Empty this list after a release.
//
//   measure     a name from verdict.mjs
//   appliesTo   selects scenarios by the dimensions in scenarios.mjs
//   allows      gets the values of the base and the candidate, and limits the size of the trade-off
//   reason      what users get in return
const isBulkOnBus = ({ api, load }) => api === 'redis-bus' && load === 'bulk';
const reason = "instances take turns, so Redis buffers 4 MiB instead of 200, and does not evict the application's keys";

export const tradeOffs = [
  { measure: 'nodeCpu', appliesTo: isBulkOnBus, allows: (before, after) => after < 1.5 * before, reason },
  { measure: 'commands', appliesTo: isBulkOnBus, allows: (before, after) => after < 3 * before, reason },
];
