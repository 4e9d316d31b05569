import { ByteWriter } from '#base';
import type { LuaDebugger, LuaHost, LuaWriter } from '#lua';
import { keyWithoutDatabase, RespError, type RespReply, writeCommand } from '#protocol/commands';
import { nameOf } from '#state';
import type { Arguments, Entries } from '../../command/command.ts';
import { writeReply, writeTypedReply } from '../../shared/lua-values.ts';
import { toErrorOrRethrow } from '../../syntax/errors.ts';
import { quote } from '../../syntax/quoted.ts';
import { mayCall } from '../acl-check.ts';
import { callCommand, callHostFunction, type GetCommandTable, type ScriptCall } from '../evaluate.ts';
import { inspector } from './inspector.ts';
import { DebugOutput, type SourceView } from './output.ts';
import { applyWrites, overheadBytes, type RecordedCall, type Recording } from './recording.ts';

/** The script being debugged. */
export interface DebugTarget {
  readonly script: ScriptCall;
  readonly database: number;
  readonly table: GetCommandTable;
  readonly recording: Recording;
  readonly view: SourceView;
}

/** What to do at the paused position: resume the script, or have `inspector` execute a request. */
export type Goal = 'step' | 'continue' | Arguments;

/** Thrown through the interpreter to end a run. */
const stopSignal = Symbol('the script has stopped');

/**
 * One run of a debugged script. It replays recorded replies up to the previous stop, then runs live until the next
 * stop. It changes nothing outside `entries`, so the caller must add its results to the recording.
 */
export class Replay implements LuaHost, LuaDebugger {
  readonly debugger: LuaDebugger = this;
  /** The debugger's own Lua code, which is loaded before the script. */
  readonly source: Uint8Array = inspector;
  readonly seed: number;
  readonly output: DebugOutput;
  /** The calls made while running live. `bytes` is their memory usage. */
  readonly calls: RecordedCall[] = [];
  bytes = 0;
  /** Effects of the live part that need not wait for the script to finish: log lines and MONITOR output. */
  readonly reports: (() => void)[] = [];
  /** Effects of the whole run that count as writes, such as PUBLISH. */
  readonly messages: (() => void)[] = [];
  /** The number of line events so far in this run. */
  position = 0;
  /** The source line number of the latest line event. */
  line = 0;
  /** Why the script paused, if it reached a new position. */
  reason: string | undefined;
  /** Set once the script has finished. */
  end: { readonly reply: RespReply } | undefined;
  readonly #target: DebugTarget;
  readonly #goal: Goal;
  readonly #entries: Entries;
  readonly #selection: { database: number };
  /** Whether the run has reached the end of the recording, so that what it does from here on is new. */
  #isLive: boolean;
  #isResp3 = false;
  #hasCalledBreakpoint = false;
  /** The number of recorded calls replayed so far, and the number of requests replayed at this position. */
  #replayedCallCount = 0;
  #replayedRequestCount = 0;

  constructor(target: DebugTarget, goal: Goal, entries: Entries) {
    this.#target = target;
    this.#goal = goal;
    this.#entries = entries;
    this.#selection = { database: target.database };
    this.#isLive = target.recording.position === 0;
    this.seed = target.recording.seed;
    this.output = new DebugOutput(target.view);
  }

  /** Runs the script until it stops or ends. Errors from `Scripts.run` propagate. */
  run(): void {
    const { source, keys, args } = this.#target.script;
    try {
      this.end = { reply: this.#entries.server.scripts.run(source, keys.map(keyWithoutDatabase), args, this) };
    } catch (error) {
      if (error !== stopSignal) throw error;
    }
  }

  /** Called before each line. Returns whether the inspector must run there. Throws `stopSignal` to pause. */
  beginLine(line: number): boolean {
    const { recording, view } = this.#target;
    this.line = line;
    this.position++;
    if (this.#isLive) {
      if (this.#hasCalledBreakpoint) this.reason = 'redis.breakpoint() called';
      else if (view.breakpoints.has(line)) this.reason = 'break point';
      else if (this.#goal === 'step') this.reason = 'step over';
      if (this.reason) throw stopSignal;
      return false;
    }
    this.#replayedRequestCount = 0;
    if (recording.requests.has(this.position)) return true;
    if (this.position < recording.position) return false;
    // This is where the script last paused. `step` and `continue` resume it, whereas a request needs the inspector.
    this.#isLive = typeof this.#goal === 'string';
    return !this.#isLive;
  }

  /** Replays a command's recorded result, or runs and records a new command. Returns whether the reply is an error. */
  call(args: Arguments, result: LuaWriter): boolean {
    const { table, recording } = this.#target;
    const recorded = recording.calls[this.#replayedCallCount];
    // SELECT and PUBLISH change no entries. They run each time, so that the last run has their effects.
    const runsOnEveryReplay = table().lookup(args[0]!)?.kind === 'session';
    if (recorded) {
      this.#replayedCallCount++;
      if (runsOnEveryReplay) this.#runCommand(args, this.messages);
      applyWrites(recorded, this.#entries);
      result.encoded(recorded.reply);
      return recorded.isError;
    }
    const writes: Uint8Array[] = [];
    const reply = this.#runCommand(args, runsOnEveryReplay ? this.messages : this.reports, writes);
    if (this.#isResp3) writeTypedReply(result, reply);
    else writeReply(result, reply);
    this.bytes += writes.reduce((sum, write) => sum + write.length + overheadBytes, result.length + overheadBytes);
    recording.checkCapacity(this.bytes);
    const isError = reply instanceof RespError;
    this.calls.push({ reply: result.buffer.slice(0, result.length), isError, writes });
    const goal = this.#goal;
    // Show the call if the user is stepping, or has made it with the debugger's `redis` command.
    const showsCall = typeof goal === 'string' ? goal === 'step' : nameOf(goal[0]!) === 'redis';
    if (showsCall) this.output.addCall(args, reply, this.#isResp3 ? 3 : 2);
    return isError;
  }

  /** Implements the host functions that the script and `inspector` call. */
  callFunction(name: string, args: Arguments, result: LuaWriter): void {
    const { table, script } = this.#target;
    if (name === 'request') writeReply(result, this.#nextRequest());
    else if (name === 'acl') writeReply(result, mayCall(args, script.permissions, table()));
    else if (name === 'quote') writeReply(result, quote(args[0]!));
    else if (this.#handleWithoutResult(name, args[0] ? nameOf(args[0]) : '')) writeReply(result, undefined);
    else {
      const defer = (report: () => void): void => {
        // An earlier run has already reported the replayed part.
        if (this.#isLive) this.reports.push(report);
      };
      callHostFunction(name, args, result, script.source, { ...this.#entries, defer });
    }
  }

  /** Handles a host function that returns nothing. Returns false if the function is unknown. */
  #handleWithoutResult(name: string, text: string): boolean {
    const output = this.#isLive ? this.output : undefined;
    if (name === 'setresp') this.#isResp3 = text === '3';
    else if (name === 'breakpoint') this.#hasCalledBreakpoint = this.#isLive;
    else if (name === 'say') output?.add(text);
    else if (name === 'value') output?.addValue(text);
    else if (name === 'debug') output?.add(`<debug> line ${this.line}: ${text}`);
    else if (name === 'source') output?.add(output.sourceLine(Number(text), this.line));
    else return false;
    return true;
  }

  /**
   * Advances to the inspector's next request: first the recorded ones, then this run's goal, which makes the run live.
   * Returns undefined to resume the script. Throws `stopSignal` once the goal has been executed.
   */
  #nextRequest(): Arguments | undefined {
    if (this.#isLive) throw stopSignal;
    const { position, requests } = this.#target.recording;
    const recorded = requests.get(this.position)?.[this.#replayedRequestCount++];
    if (recorded || this.position < position) return recorded;
    this.#isLive = true;
    return typeof this.#goal === 'string' ? undefined : this.#goal;
  }

  /** Runs a command, appending its side effects to `effects` and its encoded writes to `writes`. */
  #runCommand(args: Arguments, effects: (() => void)[], writes: Uint8Array[] = []): RespReply {
    const { table, script } = this.#target;
    const entries: Entries = {
      ...this.#entries,
      defer: (effect) => void effects.push(effect),
      apply: (command) => {
        const reply = this.#entries.apply(command);
        const writer = new ByteWriter();
        writeCommand(writer, command);
        writes.push(new Uint8Array(writer.finish()));
        return reply;
      },
    };
    try {
      return callCommand(args, entries, script.permissions, table, this.#selection);
    } catch (error) {
      return toErrorOrRethrow(error);
    }
  }
}
