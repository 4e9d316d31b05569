/** The words of a command. Each character stands for one byte. */
export type Words = readonly string[];

/** How often something is repeated. Parts that must grow together, such as keys and their number, share one object. */
export interface Size {
  readonly times: number;
}

/** Words that depend on a size. They can be written out in another size, and have a short description. */
export interface Large {
  readonly size: Size;
  readonly toWords: (times: number) => Words;
  readonly describe: (times: number) => string;
}

export type Part = string | Large;

/** A command whose large parts are not written out yet. */
export type Draft = readonly Part[];

/** Sizes that replace those of the drafts. */
export type Resized = ReadonlyMap<Size, number>;

/** One word: `before`, many times `unit`, and `after`. */
export function longWord(before: string, unit: string, after: string, size: Size): Large {
  return {
    size,
    toWords: (times) => [before + unit.repeat(times) + after],
    describe: (times) => `${before && `${quoted(before)}+`}${quoted(unit)}*${times}${after && `+${quoted(after)}`}`,
  };
}

/** The same words many times. `{n}` in them becomes the number of the repetition. */
export function repeated(words: Words, size: Size): Large {
  return {
    size,
    toWords: (times) => {
      const all: string[] = [];
      for (let n = 1; n <= times; n++) for (const word of words) all.push(word.replace('{n}', `${n}`));
      return all;
    },
    describe: (times) => `(${words.map(quoted).join(' ')})*${times}`,
  };
}

/** The size as a number. */
export function sizeWord(size: Size): Large {
  return { size, toWords: (times) => [`${times}`], describe: (times) => `${times}` };
}

export function wordsOf(draft: Draft, resized?: Resized): Words {
  return draft.flatMap((part) =>
    typeof part === 'string' ? part : part.toWords(resized?.get(part.size) ?? part.size.times),
  );
}

export function sizesOf(draft: Draft): readonly Size[] {
  return draft.flatMap((part) => (typeof part === 'string' ? [] : part.size));
}

export function describeDraft(draft: Draft): string {
  return draft.map((part) => (typeof part === 'string' ? quoted(part) : part.describe(part.size.times))).join(' ');
}

/** A word as redis-cli reads it. A long run of one character is written as `"k"*65537`. */
export function quoted(word: string): string {
  if (word.length > 300) {
    const last = word.at(-1)!;
    let start = word.length - 1;
    while (word[start - 1] === last) start--;
    if (word.length - start > 100)
      return `${start > 0 ? `${quoted(word.slice(0, start))}+` : ''}"${escaped(last)}"*${word.length - start}`;
  }
  return /^[!#-&(-[\]-~]+$/.test(word) ? word : `"${escaped(word)}"`;
}

function escaped(word: string): string {
  return word.replace(/[^ !#-[\]-~]/g, (one) => `\\x${one.charCodeAt(0).toString(16).padStart(2, '0')}`);
}
