/** Parsers for hash commands that take a FIELDS list. They all throw a `RespError` for invalid arguments. */

import { ExpireOnly, type Expiry, ExpiryType, keepExpiry, PutRule, parseInteger, RespError } from '#protocol/commands';
import { keywordOf, requireInteger, textOf } from './arguments.ts';
import type { Arguments } from './command-spec.ts';
import { expireConditions, expiryFromAmount, invalidTimeError, isExpiryWord, noExpiry } from './expiry-arguments.ts';

/** The latest field expiry time that Redis allows, which is in the year 4199. */
const maxTimeMs = 2n ** 46n - 1n;
/** An error message quotes at most this much of an unknown option. */
const maxQuotedBytes = 128;

const missingFieldsError = (): RespError =>
  new RespError('ERR Mandatory argument FIELDS is missing or not at the right position');
const notPositiveMessage = 'ERR Number of fields must be a positive integer';
const countMismatchMessage = 'ERR The `numfields` parameter must match the number of arguments';

/** The layout of a command's field list, and the errors to report if it is malformed. */
interface ListForm {
  /** The number of arguments for each field. */
  readonly width: number;
  readonly badCountMessage: string;
  readonly tooFewMessage: string;
  /** Builds the error for an unknown option. `followsList` is true if it follows the field list. */
  readonly unknownOptionError: (text: string, followsList: boolean) => RespError;
}

const namesForm: ListForm = {
  width: 1,
  badCountMessage: notPositiveMessage,
  tooFewMessage: countMismatchMessage,
  unknownOptionError: (_, followsList) => (followsList ? new RespError(countMismatchMessage) : missingFieldsError()),
};

const pairsForm: ListForm = {
  width: 2,
  badCountMessage: 'ERR invalid number of fields',
  tooFewMessage: 'ERR wrong number of arguments',
  unknownOptionError: (text, followsList) =>
    new RespError(`ERR ${followsList ? 'wrong number of arguments; ' : ''}unknown argument: ${text}`),
};

/**
 * Parses and returns the FIELDS list, which options may precede or follow. `parseOption` parses the option at a
 * position and returns how many arguments it consumed, or 0 if it is unknown.
 */
function parseFieldList(
  args: Arguments,
  from: number,
  form: ListForm,
  parseOption: (at: number) => number = () => 0,
): Arguments {
  let list: Arguments | undefined;
  for (let at = from; at < args.length;) {
    if (!list && keywordOf(args[at]) === 'FIELDS') {
      const count = args[at + 1] && parseInteger(args[at + 1]!);
      if (count === undefined || count < 1n) throw new RespError(form.badCountMessage);
      const end = at + 2 + form.width * Number(count);
      if (end > args.length) throw new RespError(form.tooFewMessage);
      list = args.slice(at + 2, end);
      at = end;
      continue;
    }
    const consumed = parseOption(at);
    if (consumed === 0)
      throw form.unknownOptionError(textOf(args[at]!.subarray(0, maxQuotedBytes)), list !== undefined);
    at += consumed;
  }
  if (!list) throw missingFieldsError();
  return list;
}

/** Parses the fields of a command without options, such as HTTL. */
export function parseFields(args: Arguments): Arguments {
  return parseFieldList(args, 2, namesForm);
}

/** Parses a field expiry such as `EX 10`. The time may be in the past. */
export function parseFieldExpiry(command: string, unit: string, time: Uint8Array | undefined, nowMs: number): Expiry {
  if (!time) throw new RespError('ERR missing expire time');
  const amount = requireInteger(time);
  if (amount < 0n) throw new RespError('ERR invalid expire time, must be >= 0');
  const expiry = expiryFromAmount(command, unit, amount, nowMs);
  const expiresAtMs = expiry.ms + (expiry.type === ExpiryType.after ? nowMs : 0);
  if (expiresAtMs > maxTimeMs) throw invalidTimeError(command);
  return expiry;
}

/** Parses the arguments after the time in HEXPIRE and related commands. `only` is the NX, XX, GT or LT condition. */
export function parseExpireOptions(args: Arguments): { readonly fields: Arguments; readonly only: ExpireOnly } {
  let only: ExpireOnly = ExpireOnly.always;
  const form = { ...namesForm, badCountMessage: 'ERR Parameter `numFields` should be greater than 0' };
  const fields = parseFieldList(args, 3, form, (at) => {
    const condition = expireConditions.get(keywordOf(args[at]));
    if (condition === undefined) return 0;
    if (only !== ExpireOnly.always && only !== condition) throw new RespError('ERR Multiple condition flags specified');
    only = condition;
    return 1;
  });
  return { fields, only };
}

export interface FieldOptions {
  /** Field names, or alternating names and values. */
  readonly fields: Arguments;
  /** The requested expiry, or undefined if no expiry option was given. */
  readonly expiry: Expiry | undefined;
  /** A bit set of `PutRule`. */
  readonly rules: number;
}

/** Parses the options of HGETEX or HSETEX. */
export function parseFieldOptions(command: 'hgetex' | 'hsetex', args: Arguments, nowMs: number): FieldOptions {
  const isHsetex = command === 'hsetex';
  const untimedOption = isHsetex ? 'KEEPTTL' : 'PERSIST';
  let expiry: Expiry | undefined;
  let rules = 0;
  const fields = parseFieldList(args, 2, isHsetex ? pairsForm : namesForm, (at) => {
    const option = keywordOf(args[at]);
    if (isHsetex && (option === 'FNX' || option === 'FXX')) {
      if (rules !== 0) throw new RespError('ERR Only one of FXX or FNX arguments can be specified');
      rules = option === 'FNX' ? PutRule.absent : PutRule.present;
      return 1;
    }
    if (option !== untimedOption && !isExpiryWord(option)) return 0;
    if (expiry)
      throw new RespError(`ERR Only one of EX, PX, EXAT, PXAT or ${untimedOption} arguments can be specified`);
    if (option === untimedOption) expiry = isHsetex ? keepExpiry : noExpiry;
    else expiry = parseFieldExpiry(command, option, args[at + 1], nowMs);
    return option === untimedOption ? 1 : 2;
  });
  return { fields, expiry, rules };
}
