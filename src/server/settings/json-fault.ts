import { type JSONVisitor, printParseErrorCode, visit } from 'jsonc-parser';

/** The first error in a JSON text, and its position. */
export interface JsonFault {
  /** The offset into the text, in UTF-16 code units. */
  readonly offset: number;
  readonly message: string;
}

/** Maximum nesting depth. The parser is recursive, and no real configuration is nested this deeply. */
const maxDepth = 100;

/** The messages never quote the input, because it may contain a secret. */
const messages: Readonly<Record<string, string>> = {
  InvalidSymbol: 'invalid JSON; put keys and strings in double quotes',
  UnexpectedEndOfNumber: 'invalid JSON number',
  PropertyNameExpected: 'expected a key in double quotes; JSON does not allow a comma before }',
  ValueExpected: 'expected a value',
  ColonExpected: 'expected a colon after the key',
  CommaExpected: 'expected a comma',
  CloseBraceExpected: 'expected a comma or }',
  CloseBracketExpected: 'expected a comma or ]',
  EndOfFileExpected: 'unexpected text after the end of the JSON',
  InvalidCommentToken: 'JSON does not allow comments',
  UnexpectedEndOfString: 'unterminated string',
  InvalidUnicode: 'this string has \\u without four hex digits; write a backslash as \\\\',
  InvalidEscapeCharacter: 'this string has an invalid escape; write a backslash as \\\\',
  InvalidCharacter: 'this string contains an unescaped control character',
};

/**
 * Finds the first error in a JSON text (RFC 8259). `JSON.parse` does not always report the position, and silently uses
 * the last of any duplicate keys. Returns undefined if the text is valid.
 */
export function findJsonFault(text: string): JsonFault | undefined {
  let fault: JsonFault | undefined;
  // Throwing is the only way to stop the visitor. The exception is caught below.
  const stop = (offset: number, message: string): never => {
    fault = { offset, message };
    throw new SyntaxError(message);
  };
  /** The keys of each open object or array. */
  const keySetStack: Set<string>[] = [];
  const begin = (offset: number): void => {
    keySetStack.push(new Set());
    if (keySetStack.length > maxDepth) stop(offset, `values are nested more than ${maxDepth} deep`);
  };
  const end = (): void => void keySetStack.pop();
  const visitor: JSONVisitor = {
    onObjectBegin: begin,
    onArrayBegin: begin,
    onObjectEnd: end,
    onArrayEnd: end,
    onObjectProperty: (key, offset) => {
      if (keySetStack.at(-1)!.has(key)) stop(offset, `the key ${JSON.stringify(key)} occurs twice`);
      keySetStack.at(-1)!.add(key);
    },
    onError: (code, offset) => stop(offset, describeError(printParseErrorCode(code), text.slice(offset))),
  };
  try {
    visit(text, visitor, { disallowComments: true });
  } catch (error) {
    if (!fault) throw error;
  }
  return fault;
}

/** `rest` is the text from the error onward. */
function describeError(code: string, rest: string): string {
  if (rest === '') return 'unexpected end of JSON';
  const [, word] = /^-?(NaN|Infinity|undefined|None)\b/.exec(rest) ?? [];
  if (word) return `invalid JSON: ${word} is not a JSON value; write a value or remove the key`;
  return messages[code] ?? 'invalid JSON';
}
