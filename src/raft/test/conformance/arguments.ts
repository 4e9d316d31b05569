import { type ConfChangeSingle, ConfChangeType } from '../../core/conf-change.ts';
import type { NodeId } from '../../core/message.ts';
import { ScriptError } from './cluster.ts';
import type { Directive } from './script.ts';

// Reads the arguments of a directive, for all kinds of scripts.

/** The arguments that are node ids, in order. */
export function nodeIds({ arguments: given }: Directive): readonly NodeId[] {
  return given.filter(({ values }) => values.length === 0).map(({ key }) => wholeNumber(key));
}

/** The first argument, which must be a node id. */
export function firstNodeId(directive: Directive): NodeId {
  const id = nodeIds(directive)[0];
  if (id === undefined) throw new ScriptError(`${directive.command} takes a node`);
  return id;
}

/** The values of `key=...`, or undefined if it is missing. */
export function optionValues({ arguments: given }: Directive, key: string): readonly string[] | undefined {
  return given.find((argument) => argument.key === key && argument.values.length > 0)?.values;
}

/** The only value of `key=...`. */
export function optionValue(directive: Directive, key: string): string | undefined {
  return optionValues(directive, key)?.[0];
}

export function wholeNumber(text: string): number {
  if (!/^\d+$/.test(text)) throw new ScriptError(`'${text}' is not a number`);
  return Number(text);
}

export function flag(text: string): boolean {
  if (/^(1|t|true)$/i.test(text)) return true;
  if (/^(0|f|false)$/i.test(text)) return false;
  throw new ScriptError(`'${text}' is neither true nor false`);
}

const letters: ReadonlyMap<string, ConfChangeType> = new Map([
  ['v', ConfChangeType.addNode],
  ['l', ConfChangeType.addLearner],
  ['r', ConfChangeType.removeNode],
  ['u', ConfChangeType.updateNode],
]);

/** Parses changes such as `v1 l2 r3 u4`. */
export function parseChanges(text: string): readonly ConfChangeSingle[] {
  return text
    .split(/\s+/)
    .filter((token) => token !== '')
    .map((token) => {
      const type = letters.get(token[0]!);
      if (type === undefined || token.length < 2) throw new ScriptError(`unknown token ${token}`);
      return { type, nodeId: wholeNumber(token.slice(1)) };
    });
}
