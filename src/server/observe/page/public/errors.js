import { table, update } from './dom.js';
import { count } from './format.js';

const protocols = { http: 'HTTP', grpc: 'gRPC', resp: 'Redis' };

const meanings = {
  'bad-argument': 'The request was invalid.',
  'resp bad-argument': 'An invalid argument or WRONGTYPE, for example. INFO errorstats counts each kind.',
  'unknown-command': 'A client sent an unsupported command. See the log for its name.',
  unauthenticated: 'The token was missing or unknown.',
  forbidden: "The token's role or prefix did not allow the request, or it came from another origin.",
  'not-found': 'The key or the path did not exist.',
  'method-not-allowed': 'The path does not support this method.',
  'precondition-failed': "A write's precondition failed. Nothing was written.",
  'wrong-type': 'The key holds a different type.',
  'too-large': 'A key, a value or a request exceeded a limit.',
  'key-reused': 'The idempotency key was already used for a different request.',
  timeout: 'The request timed out.',
  busy: 'A queue was full. Nothing was done.',
  overloaded: 'The client memory limit or the connection limit was reached.',
  'no-leader': 'The cluster had no leader. Nothing was done.',
  'not-ready': 'The node had no data yet.',
  stopping: 'The node was stopping.',
  'unknown-outcome': 'A write may or may not have been applied.',
  unsupported: 'This node or its engine does not support the request.',
  full: 'The cache was full, and no keys could be evicted.',
  'disk-full': 'The disks of most voters were full.',
  internal: 'An internal server error occurred. See the log for details.',
};

/** Shows the errors by protocol and code, the most frequent first. */
export function showErrors(section, kinds) {
  section.hidden = kinds.length === 0;
  const rows = kinds
    .toSorted((a, b) => b.count - a.count)
    .map(({ protocol, code, count: times }) => {
      const meaning = meanings[`${protocol} ${code}`] ?? meanings[code];
      return [count(times), protocols[protocol] ?? protocol, code, meaning];
    });
  const columns = { Count: 'number', Protocol: '', Code: 'code', Meaning: 'prose' };
  update(section.querySelector('.content'), rows, () => [table(columns, rows)]);
}
