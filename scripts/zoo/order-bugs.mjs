// Bugs in the order of a client's calls. The comparison with a sequential model must find them.
export const orderBugs = [
  {
    name: 'batch-ignores-a-busy-key',
    story: 'a call with two keys joins a batch while one of them is still busy',
    file: 'client/order/batch.ts',
    edits: [['position.entries.every(', 'position.entries.some(']],
  },
  {
    name: 'repeats-an-overtaken-read',
    story: 'after a failover, a read sees a later write of its batch',
    file: 'client/order/batch-sender.ts',
    edits: [['call.names.some(isOvertaken)', 'false']],
  },
  {
    name: 'batch-has-no-stamp',
    story: 'a batch is applied twice after a lost reply',
    file: 'client/order/batch-sender.ts',
    edits: [['v1BatchRequest(parts, stamp)', 'v1BatchRequest(parts)']],
  },
  {
    name: 'scan-deletes-a-later-write',
    story: 'deletePrefix deletes a key that a later call has written',
    file: 'client/order/prefix-deletions.ts',
    edits: [[' && !claimed.has(name)', '']],
  },
].map((bug) => ({ test: '../test/integration/client/client-order.medium.test.ts', ...bug }));
