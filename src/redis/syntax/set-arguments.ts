/** Option parsing for the commands that set strings. */
import { equalBytes } from '#base';
import { type Condition, type Expiry, ifAbsent, ifPresent, keepExpiry } from '#protocol/commands';
import { keywordOf, syntaxError } from './arguments.ts';
import type { Arguments } from './command-spec.ts';
import { isExpiryWord, noExpiry, parseExpiry } from './expiry-arguments.ts';

/** An IFEQ or IFNE option. */
export interface Comparison {
  readonly value: Uint8Array;
  readonly isEqual: boolean;
}

export interface SetOptions {
  readonly expiry: Expiry;
  readonly condition: Condition | undefined;
  readonly comparison: Comparison | undefined;
  /** Set by the GET option, which returns the old value. */
  readonly wantsOld: boolean;
}

/** Evaluates IFEQ or IFNE. A missing value is unequal to everything. */
export function matchesComparison({ value, isEqual }: Comparison, currentValue: Uint8Array | undefined): boolean {
  return (currentValue !== undefined && equalBytes(currentValue, value)) === isEqual;
}

/** Parses SET options, starting at `from`. If an option is repeated, the last one wins. Throws a `RespError`. */
export function parseSetOptions(command: 'set' | 'msetex', args: Arguments, from: number, nowMs: number): SetOptions {
  let expiryOption = '';
  let conditionOption = '';
  let time: Uint8Array | undefined;
  let comparison: Comparison | undefined;
  let wantsOld = false;
  const isSetCommand = command === 'set';
  for (let at = from; at < args.length; at++) {
    const option = keywordOf(args[at]);
    const hasValue = at + 1 < args.length;
    const isComparison = isSetCommand && hasValue && (option === 'IFEQ' || option === 'IFNE');
    // An option may be repeated, but not combined with another of its kind.
    const allowsCondition = conditionOption === '' || conditionOption === option;
    const allowsExpiry = expiryOption === '' || expiryOption === option;
    if (isSetCommand && option === 'GET') wantsOld = true;
    else if ((option === 'NX' || option === 'XX' || isComparison) && allowsCondition) {
      conditionOption = option;
      if (isComparison) comparison = { value: args[++at]!, isEqual: option === 'IFEQ' };
    } else if (option === 'KEEPTTL' && allowsExpiry) expiryOption = option;
    else if (isExpiryWord(option) && allowsExpiry && hasValue) {
      expiryOption = option;
      time = args[++at];
    } else throw syntaxError();
  }
  const untimedExpiry = expiryOption === 'KEEPTTL' ? keepExpiry : noExpiry;
  let existenceCondition: Condition | undefined;
  if (conditionOption === 'NX') existenceCondition = ifAbsent;
  else if (conditionOption === 'XX') existenceCondition = ifPresent;
  return {
    expiry: time ? parseExpiry(command, expiryOption, time, nowMs) : untimedExpiry,
    condition: existenceCondition,
    comparison,
    wantsOld,
  };
}
