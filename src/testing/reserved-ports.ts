import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

/** Contains a file with the process id for each port that a test process has reserved. */
const folder = join(tmpdir(), 'dcache-test-ports');
const held = new Set<string>();

/**
 * Reserves a port for this process until it ends. Returns false if another test process has it. This is necessary
 * because a check opens the port for a moment, and could then prevent a node of another test from using it.
 */
export function reservePort(port: number): boolean {
  if (held.size === 0) {
    mkdirSync(folder, { recursive: true });
    process.once('exit', releaseAll);
  }
  const file = join(folder, String(port));
  for (let tries = 0; tries < 2; tries++) {
    try {
      writeFileSync(file, String(process.pid), { flag: 'wx' });
      held.add(file);
      return true;
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'EEXIST') throw error;
      if (held.has(file) || isAlive(ownerOf(file))) return false;
      rmSync(file, { force: true });
    }
  }
  return false;
}

export function releasePort(port: number): void {
  const file = join(folder, String(port));
  if (held.delete(file)) rmSync(file, { force: true });
}

function releaseAll(): void {
  for (const file of held) rmSync(file, { force: true });
}

/** The process that has reserved the port. Returns this process if the file is being written or was just removed. */
function ownerOf(file: string): number {
  try {
    return Number(readFileSync(file, 'utf8')) || process.pid;
  } catch {
    return process.pid;
  }
}

function isAlive(pid: number): boolean {
  try {
    process.kill(pid, 0);
    return true;
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'EPERM';
  }
}
