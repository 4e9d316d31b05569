import { table } from './dom.js';
import { count } from './format.js';

const protocols = { http: 'HTTP', grpc: 'gRPC', resp: 'Redis' };

const meanings = {
  'bad-argument': 'The request was invalid.',
  'resp bad-argument': 'Such as a wrong argument or WRONGTYPE. INFO errorstats counts each kind.',
  'unknown-command': 'A client sent a command that this server lacks. The log names it.',
  unauthenticated: 'The token was missing or unknown.',
  forbidden: 'The token may only read, or a foreign web page sent the request.',
  'not-found': 'The key or the path did not exist.',
  'method-not-allowed': 'The path does not take this method.',
  'precondition-failed': 'The condition of a write was false. Nothing was written.',
  'wrong-type': 'The key has another type.',
  'too-large': 'A key, a value or a request exceeded a limit.',
  'key-reused': 'Another request had used the idempotency key.',
  timeout: 'The request did not end in time.',
  busy: 'A queue was full. Nothing was done.',
  overloaded: 'The memory or the connections for clients were used up.',
  'no-leader': 'The cluster had no leader. Nothing was done.',
  'not-ready': 'The node had no data yet.',
  stopping: 'The node was stopping.',
  'unknown-outcome': 'A write may or may not have been applied.',
  unsupported: 'This node or its engine does not support the request.',
  full: 'The cache was full, and evicts nothing.',
  'disk-full': 'The disks of most voters were full.',
  internal: 'A fault of the server. The log has the details.',
};

/** Shows the errors by protocol and code, the most frequent first. */
export function showErrors(section, kinds) {
  section.hidden = kinds.length === 0;
  // A new table would lose the selection and the position of the user.
  const state = JSON.stringify(kinds);
  if (section.dataset.state === state) return;
  section.dataset.state = state;
  const rows = kinds
    .toSorted((a, b) => b.count - a.count)
    .map(({ protocol, code, count: times }) => {
      const meaning = meanings[`${protocol} ${code}`] ?? meanings[code];
      return [count(times), protocols[protocol] ?? protocol, code, meaning];
    });
  const columns = { Count: 'number', Protocol: '', Code: 'code', Meaning: 'prose' };
  section.querySelector('.content').replaceChildren(table(columns, rows));
}
