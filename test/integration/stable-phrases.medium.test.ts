/**
 * Phrases that other programs depend on. Do not reword them. The same holds for Redis's texts, which the differential
 * tests compare, and for any text produced while applying a log entry, which must be identical on all replicas. Errors
 * that a script can catch may change: a script runs on one node, and only its effects are replicated.
 */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';

/** For each dependent, the phrases of each source file. A leading `^` means that a message must begin with the phrase. */
const phrases: Record<string, Record<string, string[]>> = {
  'released clients parse': {
    'grpc/call-faults': ['^a message above'],
    'grpc/compression': ['^a message above'],
    'grpc/server': ['^there is no method '],
    'grpc/session': ['^there is no method '],
    'protocol/errors': ['may or may not'],
    'protocol/limits': [
      'the value has # bytes',
      'the write takes # bytes',
      'the command has # bytes',
      'the command takes # bytes',
    ],
    'protocol/serving/request-wait': ['no leader', 'nothing was'],
    'redis/connection/admission': ['unknown command', ', with args', 'to run the'],
    'server/api/disabled-protocols': ['^this node '],
    'server/cluster/health/assessment': ['^the disk of ', ' is full'],
  },
  'the manual tells users to monitor': {
    'client/import/follow/follow': ['all keys are copied'],
    'client/import/report/report': ['both sides are equal'],
    'server/backup/failover/silence-watch': ['the backup fails'],
    'server/backup/start/disk-check': ['the backup fails'],
    'server/backup/start/restore': ['did not shut down cleanly', 'begins a new backup'],
    'server/backup/start/start-advice': ['cannot join cluster', 'requests a handover'],
    'server/backup/tasks': ['the backup fails'],
    'server/capacity/fill-warning': ['writes will soon be refused'],
  },
};

for (const [dependent, files] of Object.entries(phrases))
  test(`the phrases that ${dependent} are unchanged`, () => {
    const missing = Object.entries(files).flatMap(([file, expected]) => {
      const source = readFileSync(new URL(`../../src/${file}.ts`, import.meta.url), 'utf8');
      const code = source.replace(/^ *(\/\/|\/?\*).*/gm, '').replace(/['"`]/g, '^');
      return expected.filter((phrase) => !code.includes(phrase)).map((phrase) => `${file}: ${phrase}`);
    });
    assert.deepEqual(missing, []);
  });
