import assert from 'node:assert/strict';
import { existsSync, mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { conformanceDirectory, noConformanceData, temporaryDirectory } from '#testing';
import { differenceText, runScripts } from './run.ts';

const given = conformanceDirectory;
const folder = existsSync(join(given, 'etcd-raft')) ? join(given, 'etcd-raft') : given;
const skip = noConformanceData;

describe("etcd's scripts", { skip }, () => {
  const results = skip === false ? runScripts(folder) : [];
  test('the folder contains scripts', () => assert.ok(results.length > 0));
  for (const { file, mismatch } of results)
    test(`${file} gives the expected output`, () => {
      if (mismatch !== undefined) assert.fail(`line ${mismatch.line}\n${differenceText(mismatch)}`);
    });
});

describe("additional scripts, for commands and options that etcd's scripts rarely use", () => {
  const results = runScripts(fileURLToPath(new URL('./scripts', import.meta.url)));
  test('the folder contains scripts', () => assert.ok(results.length >= 3));
  for (const { file, mismatch } of results)
    test(`${file} gives the expected output`, () => {
      if (mismatch !== undefined) assert.fail(`line ${mismatch.line}\n${differenceText(mismatch)}`);
    });
});

describe('the runner', () => {
  /** Runs a single script with this text. */
  function run(text: string, name = 'script.txt'): ReturnType<typeof runScripts> {
    const temporary = temporaryDirectory('conformance-');
    writeFileSync(join(temporary, name), text);
    return runScripts(temporary);
  }

  test('a script with unexpected output fails, and the difference shows both versions', () => {
    const [result] = run('vote cfg=(1) votes=(n)\n----\nVoteWon\n');
    assert.equal(result?.mismatch?.line, 1);
    assert.equal(differenceText(result.mismatch), '- VoteWon\n+ VoteLost\n  ');
  });

  test('output with blank lines is fenced, and a backslash continues a command on the next line', () => {
    const [result] = run('vote cfg=(1,2) \\\n  votes=(y,y)\n----\n----\nVoteWon\n----\n----\n\nvote\n----\nVoteWon\n');
    assert.deepEqual([result?.commands, result?.mismatch], [2, undefined]);
  });

  test('an unknown command fails its script', () => {
    const [result] = run('log-level none\n----\nok\n\nfly\n----\nok\n');
    assert.equal(result?.mismatch?.actual, 'unknown command\n');
  });

  test('an unreadable or excessive script fails, and the others still run', () => {
    const temporary = temporaryDirectory('conformance-');
    writeFileSync(join(temporary, 'a.txt'), 'add-nodes 1000000000 voters=(1) index=2\n----\nok\n');
    writeFileSync(join(temporary, 'b.txt'), 'stabilize\n----\nok\n\ncampaign 1\n');
    writeFileSync(join(temporary, 'c.txt'), 'add-nodes 1 fly=true\n----\nok\n');
    symlinkSync(join(temporary, 'nowhere'), join(temporary, 'd.txt'));
    mkdirSync(join(temporary, 'deeper'));
    writeFileSync(join(temporary, 'deeper', 'e.txt'), 'vote cfg=(1) votes=(y)\n----\nVoteWon\n');
    const results = runScripts(temporary);
    assert.deepEqual(
      results.map(({ file, mismatch }) => [file, mismatch?.actual.trimEnd()]),
      [
        ['a.txt', 'a script has at most 1000 nodes'],
        ['b.txt', "Error: line 5: 'campaign 1' has no ---- after it"],
        ['c.txt', 'unknown argument fly'],
        ['deeper/e.txt', undefined],
      ],
    );
  });

  test('a difference of many thousand lines is shown without a comparison of all pairs', () => {
    const lines = (word: string): string => `${word}\n`.repeat(30_000);
    const text = differenceText({ line: 1, command: 'x', expected: lines('a'), actual: lines('b') });
    assert.ok(text.startsWith('- a\n- a\n') && text.endsWith('+ b\n+ '));
  });

  test('files that are not scripts are skipped', () => {
    assert.deepEqual(run('Apache License\n\n----\n', 'LICENSE'), []);
    assert.deepEqual(run('# notes\n\n|---|\n', 'README.md'), []);
  });
});
