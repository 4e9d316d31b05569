import { readFileSync } from 'node:fs';
import type { RunResult } from './raft/run.ts';
import type { Recording } from './recording.ts';

/** A trace line for a message that arrived. The page draws these messages. */
const isMessage = /^\s*[\d.]+ (?:\w+ )?\d+>\d+ /;

/** The violation is shown separately, at its time. */
const isVerdict = /^\s*[\d.]+ VIOLATION /;

/**
 * Creates a self-contained HTML page that plays a run: its nodes, their messages, the cut links, and the time of a
 * violation. Values of clients are included as text, never as HTML.
 */
export function renderPlayer(
  { seed, violation, trace }: Pick<RunResult, 'seed' | 'violation' | 'trace'>,
  { messages, nodes, cuts }: Recording,
): string {
  const events = trace.filter((line) => !isMessage.test(line) && !isVerdict.test(line)).map(splitLine);
  if (violation !== undefined) events.push([violation.atMs, `VIOLATION ${violation.check}`]);
  events.sort(([a], [b]) => a - b);
  const film = {
    seed,
    violation,
    events,
    cuts,
    nodes: [...nodes],
    messages: messages
      .toSorted((a, b) => a.sentMs - b.sentMs)
      .map(({ from, to, sentMs, endMs, isLost, what }) => [
        ...[from, to, round(sentMs), round(endMs), Number(isLost), what],
      ]),
  };
  // "<" could end the script or start a comment.
  const data = JSON.stringify(film).replaceAll('<', '\\u003c');
  const parts: Readonly<Record<string, string>> = {
    '/* style */': fileOf('player.css'),
    '"the film"': data,
    '/* script */': fileOf('player.js'),
  };
  return fileOf('player.html').replace(/\/\* (?:style|script) \*\/|"the film"/g, (place) => parts[place]!);
}

function splitLine(line: string): readonly [atMs: number, text: string] {
  const [, at, text] = /^\s*([\d.]+) (.*)$/s.exec(line)!;
  return [Number(at), text!];
}

function round(ms: number): number {
  return Math.round(ms * 100) / 100;
}

function fileOf(name: string): string {
  return readFileSync(new URL(`./page/${name}`, import.meta.url), 'utf8');
}
