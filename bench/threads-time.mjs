import { readdirSync, readFileSync } from 'node:fs';

/** Processor time of the main thread, of all I/O threads, and of all threads of a process, in µs. */
export function cpuOf({ pid }) {
  const cpu = { main: 0, threads: 0, all: 0 };
  for (const id of readdirSync(`/proc/${pid}/task`)) {
    const task = `/proc/${pid}/task/${id}`;
    const us = Number(readFileSync(`${task}/schedstat`, 'latin1').split(' ')[0]) / 1_000;
    cpu.all += us;
    if (Number(id) === pid) cpu.main += us;
    else if (readFileSync(`${task}/comm`, 'latin1').startsWith('io-')) cpu.threads += us;
  }
  return cpu;
}
