import { type JSONVisitor, printParseErrorCode, visit } from 'jsonc-parser';

/** The first mistake in a JSON text, and its position. */
export interface JsonFault {
  /** In UTF-16 code units. */
  readonly offset: number;
  readonly what: string;
}

/** The parser is recursive, and no configuration needs more levels. */
const maxDepth = 100;

/** The messages quote nothing, because the text can be a secret. */
const messages: Readonly<Record<string, string>> = {
  InvalidSymbol: 'this is no JSON; put keys and texts in double quotes',
  UnexpectedEndOfNumber: 'this is not a valid JSON number',
  PropertyNameExpected: 'a key in double quotes is expected; JSON allows no comma before }',
  ValueExpected: 'a value is expected',
  ColonExpected: 'a colon after the key is expected',
  CommaExpected: 'a comma is expected',
  CloseBraceExpected: 'a comma or } is expected',
  CloseBracketExpected: 'a comma or ] is expected',
  EndOfFileExpected: 'more follows the end of the JSON',
  InvalidCommentToken: 'JSON has no comments',
  UnexpectedEndOfString: 'this string does not end on its line',
  InvalidUnicode: 'this string has \\u without four digits; a backslash is written \\\\',
  InvalidEscapeCharacter: 'this string has an invalid escape; a backslash is written \\\\',
  InvalidCharacter: 'this string contains a control character without an escape',
};

/**
 * Finds the first mistake in a JSON text (RFC 8259). `JSON.parse` does not always report the position, and silently
 * uses the last of several equal keys. Undefined for a valid text.
 */
export function findJsonFault(text: string): JsonFault | undefined {
  let fault: JsonFault | undefined;
  const stop = (offset: number, what: string): never => {
    fault = { offset, what };
    throw new SyntaxError(what);
  };
  /** The keys of each open object or array. */
  const open: Set<string>[] = [];
  const begin = (offset: number): void => {
    if (open.push(new Set()) > maxDepth) stop(offset, `values are nested more than ${maxDepth} deep`);
  };
  const end = (): void => void open.pop();
  const visitor: JSONVisitor = {
    onObjectBegin: begin,
    onArrayBegin: begin,
    onObjectEnd: end,
    onArrayEnd: end,
    onObjectProperty: (key, offset) => {
      if (open.at(-1)!.has(key)) stop(offset, `the key ${JSON.stringify(key)} occurs twice`);
      open.at(-1)!.add(key);
    },
    onError: (code, offset) =>
      stop(
        offset,
        offset >= text.length ? 'the JSON ends too early' : (messages[printParseErrorCode(code)] ?? 'this is no JSON'),
      ),
  };
  try {
    visit(text, visitor, { disallowComments: true });
  } catch (error) {
    if (!fault) throw error;
  }
  return fault;
}
