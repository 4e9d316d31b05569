// Runs a tool or a runtime as a terminal does: in a process group of its own.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { setTimeout as pause } from 'node:timers/promises';
import { stripVTControlCharacters } from 'node:util';

export const limitMs = 180_000;
const withoutTelemetry = {
  ...{ DO_NOT_TRACK: '1', NEXT_TELEMETRY_DISABLED: '1', NUXT_TELEMETRY_DISABLED: '1' },
  ...{ NO_UPDATE_NOTIFIER: '1', DENO_NO_UPDATE_CHECK: '1', npm_config_update_notifier: 'false' },
};

export class Program {
  output = '';
  /** Its exit code or signal. Undefined until all processes that share its output have ended. */
  end;
  #child;

  constructor(t, [command, ...args], { cwd, env } = {}) {
    const { PATH, HOME } = process.env;
    const all = { PATH, HOME, NO_COLOR: '1', SECRET: 'the-secret-of-the-application', ...withoutTelemetry, ...env };
    this.#child = spawn(command, args, { cwd, env: all, detached: true });
    for (const stream of [this.#child.stdout, this.#child.stderr]) stream.on('data', (text) => (this.output += text));
    this.#child.stdin.on('error', () => {});
    this.#child.on('error', (error) => (this.output += error.message));
    this.#child.on('close', (code, signal) => (this.end = signal ?? code));
    t.after(() => {
      this.signal('SIGKILL');
      // A process that has left the group could hold the pipes open, and the test file would not end.
      for (const stream of this.#child.stdio) stream.destroy();
    });
  }

  type(text) {
    this.#child.stdin.write(text);
  }

  signal(name) {
    try {
      if (this.end === undefined) process.kill(-this.#child.pid, name);
    } catch {
      // It has just ended.
    }
  }

  /** Resolves with the first truthy result. Rejects with the output if the program ends before, or after a long time. */
  async until(what, poll) {
    for (const untilMs = Date.now() + limitMs; ; await pause(100)) {
      const hasEnded = this.end !== undefined;
      const result = await poll();
      if (result) return result;
      if (hasEnded || Date.now() > untilMs) throw new Error(`expected that ${what}; the output:\n${this.output}`);
    }
  }

  async ended() {
    await this.until('it ends', () => this.end !== undefined);
    return this.end;
  }

  /** Resolves with the output. Rejects unless the program exits with 0. */
  async succeeds() {
    assert.equal(await this.ended(), 0, this.output);
    return stripVTControlCharacters(this.output);
  }
}

export { freePort } from './free-port.mjs';
