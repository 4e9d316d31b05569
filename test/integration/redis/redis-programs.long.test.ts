/**
 * Programs in Python, PHP and Ruby that store their data in Redis run unchanged. Each of them uses two nodes at the
 * same time.
 */
import assert from 'node:assert/strict';
import { execFile, spawnSync } from 'node:child_process';
import { after, before, describe, test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { onlyInFullRun } from '#testing';
import { Cluster } from '../support/harness.ts';

const run = promisify(execFile);
const programs = fileURLToPath(new URL('../../programs/', import.meta.url));
const isInCi = process.env['DCACHE_CI'] !== undefined;

/** The command for each program, and a probe that fails if one of its libraries is missing. */
const cases: Readonly<Record<string, readonly [command: string, ...probe: string[]]>> = {
  'django-cache.py': ['/usr/bin/python3', '-c', 'import django_redis'],
  'flask-app.py': ['/usr/bin/python3', '-c', 'import flask_caching, flask_limiter'],
  'php-session.php': ['php', '-r', 'new Redis();'],
  'celery-chords.py': ['/usr/bin/python3', '-c', 'import celery, redis'],
  'laravel-tags.php': ['php', '-r', 'require "/usr/share/php/Illuminate/Cache/autoload.php"; new Redis();'],
  'symfony-cache.php': ['php', '-r', 'require "/usr/share/php/Symfony/Component/Cache/autoload.php";'],
  'rails-cache.rb': ['ruby', '-e', 'require "active_support"; require "redis"; require "connection_pool"'],
  'rack-attack.rb': ['ruby', '-e', 'require "rack/attack"'],
  'sidekiq.rb': ['ruby', '-e', 'require "sidekiq"'],
  'rq-jobs.py': ['/usr/bin/python3', '-c', 'import rq'],
  'channels-layer.py': ['/usr/bin/python3', '-c', 'import channels_redis.core'],
};

describe('on a cluster of three,', () => {
  let cluster: Cluster;

  before(async () => {
    // Symfony keeps tags only where no key is evicted.
    cluster = await Cluster.start(3, ['--resp', '--eviction', 'none']);
  });

  after(() => cluster.destroy());

  for (const [program, [command, ...probe]] of Object.entries(cases))
    test(`${program} works`, {
      skip:
        (['sidekiq.rb', 'celery-chords.py'].includes(program) && onlyInFullRun) ||
        (!isInCi && spawnSync(command, probe).status !== 0 && `${command} or a library is missing`),
    }, async () => {
      const ports = cluster.nodes.slice(0, 2).map((node) => String(node.rpcPort));
      const { stderr } = await run(command, [`${programs}${program}`, ...ports], { timeout: 60_000 });
      assert.equal(stderr, '');
    });
});
