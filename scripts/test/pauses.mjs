// Pauses the processes of a test run at random moments, as a busy host or a suspended virtual machine does.
import { execFileSync } from 'node:child_process';

/** Pauses a process group for about a second, every `meanMs` on average, until the returned function is called. */
export function pauseRandomly(group, meanMs) {
  let paused = [];
  let timer;
  const signalAll = (signal) => {
    for (const pid of paused)
      try {
        process.kill(pid, signal);
      } catch {
        // The process has just ended.
      }
  };
  const pause = () => {
    paused = runningIn(group);
    signalAll('SIGSTOP');
    timer = setTimeout(resume, 800 + 500 * Math.random());
  };
  const resume = () => {
    signalAll('SIGCONT');
    paused = [];
    timer = setTimeout(pause, 2 * meanMs * Math.random());
  };
  resume();
  return () => {
    clearTimeout(timer);
    signalAll('SIGCONT');
  };
}

/** A process that a test has paused must stay paused, so it is left out. */
function runningIn(group) {
  const rows = execFileSync('ps', ['-A', '-o', 'pid=,pgid=,stat='], { encoding: 'utf8' }).trim().split('\n');
  return rows
    .map((row) => row.trim().split(/\s+/))
    .filter(([, pgid, state]) => Number(pgid) === group && !state.startsWith('T'))
    .map(([pid]) => Number(pid));
}
