import { type ChildProcess, spawn, spawnSync } from 'node:child_process';

/** Returns the reason to skip a test that needs `redis-server`, or false if it is installed. */
export function whyNoRedis(): string | false {
  return spawnSync('redis-server', ['--version']).status !== 0 && 'there is no redis-server';
}

/**
 * Starts a real Redis server on the loopback interface, with automatic snapshots disabled. The caller must wait until
 * it responds, and stop it afterward.
 */
export function spawnRedis(port: number, flags: readonly string[] = [], program = 'redis-server'): ChildProcess {
  return spawn(program, ['--port', `${port}`, '--bind', '127.0.0.1', '--save', '', ...flags], { stdio: 'ignore' });
}
