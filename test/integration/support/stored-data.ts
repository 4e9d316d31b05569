/** The files in `test/stored`: what each release has written, and its own replies to reads of that data. */
import { mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { brotliCompressSync, brotliDecompressSync, constants } from 'node:zlib';
import { RespWire } from './resp-wire.ts';

export interface Expected {
  /** The values of keys that were written over HTTP. */
  readonly values: Record<string, string>;
  /** Redis commands in their order, each with its raw reply. Empty for a release without Redis commands. */
  readonly reads: readonly (readonly [command: readonly string[], reply: string])[];
}

const fileOf = (commit: string): URL => new URL(`../../stored/${commit.slice(0, 8)}.json.br`, import.meta.url);

export function packStored(commit: string, directory: string, expected: Expected): void {
  const names = readdirSync(directory, { recursive: true, encoding: 'utf8' }).filter((name) =>
    statSync(join(directory, name)).isFile(),
  );
  const files = Object.fromEntries(names.map((name) => [name, readFileSync(join(directory, name), 'base64')]));
  const params = { [constants.BROTLI_PARAM_QUALITY]: 6 };
  writeFileSync(fileOf(commit), brotliCompressSync(JSON.stringify({ expected, files }), { params }));
}

export function unpackStored(commit: string, directory: string): Expected {
  const { expected, files } = JSON.parse(brotliDecompressSync(readFileSync(fileOf(commit))).toString());
  for (const [name, content] of Object.entries<string>(files)) {
    mkdirSync(dirname(join(directory, name)), { recursive: true });
    writeFileSync(join(directory, name), content, 'base64');
  }
  return expected;
}

/** Runs the commands on one connection. */
export async function repliesTo(port: number, commands: readonly (readonly string[])[]): Promise<Expected['reads']> {
  const wire = new RespWire(port);
  const replies: [readonly string[], string][] = [];
  for (const command of commands) replies.push([command, await wire.send(...command)]);
  wire.close();
  return replies;
}

/** The key of the directory `encrypted-backup`. */
export const storedBackupKey: string = Buffer.alloc(32, 'stored data').toString('base64');
