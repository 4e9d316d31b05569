import { nameOf } from '#state';
import type { Arguments } from '../../command/command.ts';
import type { DebugOutput, SourceView } from './output.ts';
import type { Goal } from './replay.ts';

/** The number of lines that `list` shows before and after a line. */
const listDistance = 5;
/** The number of lines shown before and after a new breakpoint. */
const breakpointDistance = 1;
/** The smallest value of `maxlen`, as in Redis. */
const minTruncationLength = 60;

const help = `Debugger commands. You can abbreviate each to its first letter.
step, next            Runs one line.
continue              Runs until a breakpoint or the end.
list [LINE [COUNT]]   Shows COUNT lines before and after LINE. 0 is the current line.
whole                 Shows the whole script.
print [NAME]          Shows a local variable, KEYS or ARGV. Without NAME, all local variables.
break [LINE ...]      Sets breakpoints. -LINE removes a breakpoint, and 0 removes all. Without LINE, lists them.
trace                 Shows the functions that are running.
eval CODE             Runs Lua code. It does not see the local variables.
redis COMMAND ...     Runs a command as part of the script.
maxlen [BYTES]        Sets the length at which values are truncated. 0 means no limit.
abort                 Stops the script. Nothing is written, even in synchronous mode.
help                  Shows this text.

Functions for the script:
redis.debug(...)      Shows its arguments here.
redis.breakpoint()    Stops before the next line.`;

const commandNames = 'step next continue list whole print break trace eval redis maxlen abort help'.split(' ');

/**
 * Interprets a debugger command. Returns `abort`, or the goal for the next run of the script: `step`, `continue`, or a
 * request such as printing a variable. If the script need not run, writes the reply to `output` and returns undefined.
 * `currentLine` is the line at which the script is paused.
 */
export function interpret(
  args: Arguments,
  view: SourceView,
  currentLine: number,
  output: DebugOutput,
): Goal | 'abort' | undefined {
  const [rawName = '', ...words] = args.map(nameOf);
  const name = commandNames.find((candidate) => [candidate, candidate[0]].includes(rawName.toLowerCase()));
  const toRequest = (...parts: readonly string[]): Arguments => parts.map((part) => Buffer.from(part, 'latin1'));
  const [firstNumber, secondNumber] = words.slice(0, 2).map((word) => Number.parseInt(word, 10) || 0);
  switch (name) {
    case 'step':
    case 'next':
      return 'step';
    case 'continue':
    case 'abort':
      return name;
    case 'print':
      return toRequest(words.length === 1 ? 'variable' : 'locals', String(output.valueBytes), words[0] ?? '');
    case 'trace':
      return toRequest(name);
    case 'eval':
      return toRequest(name, words.join(' '));
    case 'list':
      output.addSource(firstNumber || currentLine, secondNumber ?? listDistance, currentLine);
      break;
    case 'whole':
      output.addSource(1, view.lines.length, currentLine);
      break;
    case 'break':
      if (words.length === 0) listBreakpoints(view, currentLine, output);
      for (const word of words) changeBreakpoint(word, view, currentLine, output);
      break;
    case 'maxlen':
      if (firstNumber !== undefined) view.maxLength = firstNumber <= 0 ? 0 : Math.max(firstNumber, minTruncationLength);
      output.add(`<value> replies are ${view.maxLength ? `truncated at ${view.maxLength} bytes` : 'unlimited'}.`);
      break;
    case 'help':
      for (const line of help.split('\n')) output.add(line);
      break;
    default:
      if (name === 'redis' && words.length > 0) return [...toRequest(name), ...args.slice(1)];
      output.add('<error> Unknown Redis Lua debugger command or wrong number of arguments.');
  }
  return undefined;
}

function listBreakpoints({ breakpoints }: SourceView, currentLine: number, output: DebugOutput): void {
  const { size } = breakpoints;
  output.add(size === 0 ? "No breakpoints set. Use 'b <line>' to add one." : `${size} breakpoints set:`);
  for (const line of breakpoints) output.add(output.sourceLine(line, currentLine));
}

/** Handles one argument of `break`: a line number adds a breakpoint, its negative removes it, and 0 removes all. */
function changeBreakpoint(
  word: string,
  { breakpoints, lines }: SourceView,
  currentLine: number,
  output: DebugOutput,
): void {
  const line = Number(word);
  if (!/^-?\d+$/.test(word)) output.add(`Invalid argument:'${word}'`);
  else if (line < 0)
    output.add(breakpoints.delete(-line) ? 'Breakpoint removed.' : 'No breakpoint in the specified line.');
  else if (line > lines.length || breakpoints.has(line)) output.add('Wrong line number.');
  else if (line === 0) {
    breakpoints.clear();
    output.add('All breakpoints removed.');
  } else {
    breakpoints.add(line);
    output.addSource(line, breakpointDistance, currentLine);
  }
}
