/** Option parsing for the commands that set strings. */
import { equalBytes } from '@dcache/base';
import { type Condition, type Expiry, ifAbsent, ifPresent, keepExpiry } from '@dcache/protocol/commands';
import { syntaxError, word } from './arguments.js';
import type { Arguments } from './command-spec.js';
import { isExpiryWord, never, parseExpiry } from './expiry-arguments.js';

/** An IFEQ or IFNE option. */
export interface Comparison {
  readonly value: Uint8Array;
  readonly isEqual: boolean;
}

export interface SetOptions {
  readonly expiry: Expiry;
  readonly condition: Condition | undefined;
  readonly compared: Comparison | undefined;
  /** Set by the GET option, which returns the old value. */
  readonly wantsOld: boolean;
}

/** Evaluates IFEQ or IFNE. A missing value is unequal to everything. */
export function matchesComparison({ value, isEqual }: Comparison, old: Uint8Array | undefined): boolean {
  return (old !== undefined && equalBytes(old, value)) === isEqual;
}

/** Parses SET options, starting at `from`. If an option is repeated, the last one wins. Throws a `RespError`. */
export function parseSetOptions(command: 'set' | 'msetex', args: Arguments, from: number, nowMs: number): SetOptions {
  let expiryOption = '';
  let condition = '';
  let time: Uint8Array | undefined;
  let compared: Comparison | undefined;
  let wantsOld = false;
  const isSet = command === 'set';
  for (let at = from; at < args.length; at++) {
    const option = word(args[at]);
    const hasValue = at + 1 < args.length;
    const isComparison = isSet && hasValue && (option === 'IFEQ' || option === 'IFNE');
    if (isSet && option === 'GET') wantsOld = true;
    else if ((option === 'NX' || option === 'XX' || isComparison) && (condition === '' || condition === option)) {
      condition = option;
      if (isComparison) compared = { value: args[++at]!, isEqual: option === 'IFEQ' };
    } else if (option === 'KEEPTTL' && (expiryOption === '' || expiryOption === option)) expiryOption = option;
    else if (isExpiryWord(option) && (expiryOption === '' || expiryOption === option) && hasValue) {
      expiryOption = option;
      time = args[++at];
    } else throw syntaxError();
  }
  return {
    expiry: time ? parseExpiry(command, expiryOption, time, nowMs) : expiryOption === 'KEEPTTL' ? keepExpiry : never,
    condition: condition === 'NX' ? ifAbsent : condition === 'XX' ? ifPresent : undefined,
    compared,
    wantsOld,
  };
}
