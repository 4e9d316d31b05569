import {
  applySimpleChange,
  type ChangedConfiguration,
  ConfChangeError,
  enterJoint,
  leaveJoint,
} from '../../core/configuration.ts';
import { Tracker } from '../../core/tracker.ts';
import { flag, optionValue, parseChanges } from './arguments.ts';
import { ScriptError } from './cluster.ts';
import { viewOf } from './log-line.ts';
import { configurationText } from './render.ts';
import type { Directive } from './script.ts';

export const changeCommands: ReadonlySet<string> = new Set(['simple', 'enter-joint', 'leave-joint']);

/** Runs scripts about configuration changes, without nodes. */
export class ChangeScript {
  readonly #tracker: Tracker = new Tracker(10, Number.POSITIVE_INFINITY);
  /** Each command adds an entry to the log, also if it is refused. */
  #lastIndex = 0;

  run(directive: Directive): string {
    try {
      this.#tracker.switchTo(this.#changed(directive), this.#lastIndex);
      const members = this.#tracker.members.map((member) => `${member.id}: ${viewOf(member)}\n`);
      return `${configurationText(this.#tracker.configuration)}\n${members.join('')}`;
    } catch (error) {
      if (error instanceof ConfChangeError || error instanceof ScriptError) return error.message;
      throw error;
    } finally {
      this.#lastIndex++;
    }
  }

  #changed(directive: Directive): ChangedConfiguration {
    const { configuration } = this.#tracker;
    const changes = parseChanges(directive.input);
    if (directive.command === 'simple') return applySimpleChange(configuration, changes);
    if (directive.command === 'enter-joint')
      return enterJoint(configuration, changes, flag(optionValue(directive, 'autoleave') ?? 'false'));
    if (directive.command !== 'leave-joint') throw new ScriptError('unknown command');
    if (changes.length > 0) throw new ScriptError('this command takes no input');
    return leaveJoint(configuration);
  }
}
