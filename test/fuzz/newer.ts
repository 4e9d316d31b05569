// What Debian's Redis 7.0 lacks. It is compared with a newer Redis, if there is one.

import { spawnSync } from 'node:child_process';

const names =
  /^(hp?expire(at|time)?|hp?ttl|hpersist|hgetdel|hgetex|hsetex|delex|delifeq|msetex|xackdel|xdelex|waitaof)$/;
const options =
  / \| IFEQ ifeq-value \| IFNE ifne-value| \[WITHSCORE\]| \[NOVALUES\]| \[KEEPREF \| DELREF \| ACKED\]| \| DIFF .* ONE/;

export function isNewer({ name }: { readonly name: string }): boolean {
  return names.test(name);
}

export function withoutNewerOptions(syntax: string): string {
  return syntax.replace(options, '');
}

/** The program of Redis 8.4 or later: that of `NEW_REDIS_SERVER`, or the one in the `PATH`. */
export function newRedis(): string | undefined {
  const program = process.env['NEW_REDIS_SERVER'] || 'redis-server';
  const [, major, minor] =
    /v=(\d+)\.(\d+)/.exec(spawnSync(program, ['--version'], { encoding: 'utf8' }).stdout ?? '') ?? [];
  return Number(major) * 100 + Number(minor) >= 804 ? program : undefined;
}
