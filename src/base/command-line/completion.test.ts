import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { test } from 'node:test';
import { type CompletedCommand, completionScript, completionShells } from './completion.ts';

const flag = (name: string, choices: readonly string[] = [], takesValue: boolean = choices.length > 0) => {
  return { name, description: `what's [${name}]: for`, takesValue, choices };
};
const program: CompletedCommand = {
  name: 'my-tool',
  description: '',
  flags: [flag('--json'), flag('--level', ['low', 'high']), flag('--file', [], true)],
  commands: [
    { name: 'save', description: "it's kept", flags: [flag('--force')], commands: [] },
    { name: 'show', description: 'a: b', flags: [], commands: [] },
    { name: 'completion', description: '', flags: [], commands: [] },
  ],
};

function has(shell: string): boolean {
  return spawnSync(shell, ['-c', 'true']).status === 0;
}

for (const shell of completionShells)
  test(`the script for ${shell} has valid syntax`, { skip: !has(shell) && `there is no ${shell}` }, () => {
    const { status, stderr } = spawnSync(shell, ['-n', '-c', completionScript(shell, program)], { encoding: 'utf8' });
    assert.equal(status, 0, stderr);
  });

test('bash completes commands, their flags and the values of flags', {
  skip: !has('bash') && 'there is no bash',
}, () => {
  const complete = (...words: string[]): string => {
    const script = `${completionScript('bash', program)}
COMP_WORDS=("$@"); COMP_CWORD=$(($# - 1)); _my_tool; echo "\${COMPREPLY[*]}"`;
    return spawnSync('bash', ['-c', script, 'bash', ...words], { encoding: 'utf8' }).stdout.trim();
  };
  assert.equal(complete('my-tool', 's'), 'save show');
  assert.equal(complete('my-tool', 'save', '--f'), '--force --file');
  assert.equal(complete('my-tool', 'show', '--f'), '--file');
  assert.equal(complete('my-tool', '--level', 'h'), 'high');
  assert.equal(complete('my-tool', '--file', ''), '', 'bash offers the files itself, because it quotes their names');
  assert.equal(complete('my-tool', 'save', 'no-such-word'), '');
  assert.match(completionScript('bash', program), /^complete -o default -F _my_tool my-tool$/m);
  assert.equal(complete('my-tool', 'completion', ''), 'bash zsh fish --json --level --file');
});

test('fish also completes them, with descriptions', { skip: !has('fish') && 'there is no fish' }, () => {
  const script = `${completionScript('fish', program)}\ncomplete -C 'my-tool sa'\ncomplete -C 'my-tool --level h'\ncomplete -C 'my-tool completion z'`;
  const { stdout } = spawnSync('fish', ['-c', script], { encoding: 'utf8' });
  assert.match(stdout, /^save\tit's kept\nhigh.*\nzsh/);
});
