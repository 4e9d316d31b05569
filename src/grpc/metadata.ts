import type { HeaderList } from './core/header-decoder.ts';

/** The headers or trailers of a call. */
export class CallMetadata {
  /** All headers, as alternating names and values. */
  readonly headers: HeaderList;

  constructor(headers: HeaderList) {
    this.headers = headers;
  }

  /** Returns all values for a header name, in order. Values of `…-bin` headers are decoded to bytes. */
  get(name: string): (string | Buffer)[] {
    const lowerCaseName = name.toLowerCase();
    const values: (string | Buffer)[] = [];
    for (let i = 0; i < this.headers.length; i += 2)
      if (this.headers[i] === lowerCaseName) values.push(...valuesOf(lowerCaseName, this.headers[i + 1]!));
    return values;
  }

  /** Returns the first value of each header, omitting pseudo-headers such as `:path`. */
  getMap(): Record<string, string | Buffer> {
    const map: Record<string, string | Buffer> = Object.create(null);
    for (let i = 0; i < this.headers.length; i += 2) {
      const name = this.headers[i]!;
      if (!name.startsWith(':')) map[name] ??= valuesOf(name, this.headers[i + 1]!)[0] ?? '';
    }
    return map;
  }
}

/** Binary values can be joined by commas, with or without padding (gRPC over HTTP/2, "Custom-Metadata"). */
function valuesOf(name: string, value: string): (string | Buffer)[] {
  return name.endsWith('-bin') ? value.split(',').map((part) => Buffer.from(part.trim(), 'base64')) : [value];
}
