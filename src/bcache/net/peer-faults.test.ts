import assert from 'node:assert/strict';
import { test } from 'node:test';
import { PeerFaults } from './peer-faults.ts';

const unused = { text: 'connection refused', reason: 'not-listening' } as const;
const workers = ['10.0.0.1:1', '10.0.0.1:2'];
const endpoints: Record<string, string[]> = {
  'localhost:3': ['[::1]:3'],
  'dual-stack:3': ['10.0.0.1:3', '[fd00::1]:3'],
  'all-machines:1': ['10.0.0.1:1', '10.0.0.2:1'],
};

function watch(peers: string[]): { faults: PeerFaults; pass: (seconds: number, members: string[]) => string[] } {
  const reports: string[] = [];
  const faults = new PeerFaults({
    peers,
    endpointsOf: (peer) => endpoints[peer] ?? [],
    onIsolated: ({ message }) => reports.push(message),
    onReconnected: (message) => reports.push(message),
  });
  const pass = (seconds: number, members: string[]): string[] => {
    for (let i = 0; i < seconds; i++) faults.tick(members);
    return reports.splice(0);
  };
  return { faults, pass };
}

test('an unused port of the listen range is no failure, unlike a port with another cluster or a listed peer', () => {
  const { faults } = watch(['b:1']);
  faults.failed('10.0.0.1:3', unused);
  faults.failed('10.0.0.1:4', { text: 'another cluster', reason: 'label' });
  faults.failed('b:1', unused);
  assert.deepEqual([...faults.byAddress.keys()], ['10.0.0.1:4', 'b:1']);
});

test('a machine that reaches only its own workers reports that after 10 s, and reports its recovery', () => {
  const { faults, pass } = watch(['b:1', 'b:2']);
  for (let outage = 0; outage < 2; outage++) {
    faults.failed('b:1', unused);
    faults.failed('b:2', unused);
    assert.deepEqual(pass(9, workers), []);
    assert.match(pass(1, workers).join(), /^cannot reach any other machine.*b:1: connection refused/);
    assert.deepEqual(pass(60, workers), []);
    faults.found('b:1');
    assert.deepEqual(pass(60, [...workers, '10.0.0.2:1']), ['replication has resumed: found a node at 10.0.0.2:1']);
  }
});

test('nothing is reported for a short outage, or if peers lists only this machine', () => {
  const { faults, pass } = watch(['10.0.0.1:3', 'own-name:1', 'own-name:3', 'localhost:3', 'b:1']);
  faults.failed('10.0.0.1:3', unused);
  faults.failed('localhost:3', unused);
  faults.found('own-name:1');
  faults.failed('own-name:3', unused);
  assert.deepEqual(pass(60, workers), []);
  faults.failed('b:1', unused);
  for (let i = 0; i < 2; i++) assert.deepEqual([...pass(9, workers), ...pass(1, [...workers, '10.0.0.2:1'])], []);
});

test('short failures of a peer on this machine do not add up, and the end of a long one is reported', () => {
  const { faults, pass } = watch(['own-name:2']);
  const restartPeer = (seconds: number): string[] => {
    faults.failed('own-name:2', unused);
    const reports = pass(seconds, workers.slice(0, 1));
    faults.found('own-name:2');
    return [...reports, ...pass(60, workers)];
  };
  for (let i = 0; i < 3; i++) assert.deepEqual(restartPeer(6), []);
  assert.match(restartPeer(10).join('\n'), /^cannot reach .*\nreplication has resumed: found a node at 10.0.0.1:2$/);
});

test('a name is reported if it stands for this machine and unreachable ones, but not for two address families', () => {
  const { faults, pass } = watch(Object.keys(endpoints));
  faults.failed('dual-stack:3', unused);
  assert.deepEqual(pass(60, workers), []);
  faults.failed('all-machines:1', unused);
  assert.match(pass(10, workers).join(), /^cannot reach any other machine.*Tried all-machines:1: connection refused\./);
});
