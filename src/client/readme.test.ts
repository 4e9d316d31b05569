import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { fileURLToPath } from 'node:url';

const textOf = (path: string): string => readFileSync(fileURLToPath(new URL(path, import.meta.url)), 'utf8');

/** The members of a union of string literals in a source file. */
function membersOf(source: string, union: string): string[] {
  const body = new RegExp(`export type ${union} =([^;]+);`).exec(textOf(source))?.[1] ?? '';
  return [...body.matchAll(/'([a-z-]+)'/g)].map(([, member]) => member!);
}

test('the manual lists every error code and reason, and every environment variable of the command line', () => {
  const readme = textOf('../../packages/client/README.md');
  const codes = membersOf('./errors/errors.ts', 'ClientErrorCode');
  const reasons = membersOf('./errors/connect-fault.ts', 'ClientErrorReason');
  assert.ok(codes.length > 10 && reasons.length > 10);
  const variables = [...textOf('./command-line/command-line.ts').matchAll(/\.env\('(\w+)'\)/g)].map(
    ([, name]) => name!,
  );
  assert.deepEqual(variables, ['DCACHE_CLIENT_ADDR', 'DCACHE_TOKEN']);
  for (const name of [...codes, ...reasons]) assert.ok(readme.includes(`\`${name}\``), name);
  const commandLine = textOf('../../docs/command-line.md');
  for (const name of variables) assert.ok(commandLine.includes(`\`${name}\``), name);
});
