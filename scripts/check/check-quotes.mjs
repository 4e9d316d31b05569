// Checks that the messages which the manual quotes exist in the source, because readers search their logs for them.
// A quotation is inline code that has two consecutive lowercase words and is not a command. Write `…` for the parts that
// vary. Prints each missing quotation, and exits with 1.
import { execFileSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';

process.chdir(fileURLToPath(new URL('../..', import.meta.url)));

const command =
  /^(dcache\S*|npm|npx|node|deno|yarn|pnpm|micromamba|docker|kubectl|helm|systemctl|sudo|exec|openssl|git|pm2|next|fly|serf|redis-cli|appendfsync|await|import|for|\w+=\S+) /;
/** Messages and syntax of other programs, span names and bytes. */
const others = [
  'bcache fill',
  'Cannot add property',
  'Cannot assign to',
  'Cannot find module',
  'disconnected before secure TLS',
  'ff fe',
  'grpc set',
  'Hostname/IP',
  'http get',
  'nodebb start',
  'option httpchk',
  'option redispatch',
  'permitted subtree',
  'server node1',
  'set image',
  'unable to verify',
  'unexpected eof',
  'use cache',
];

const files = execFileSync('git', ['ls-files', '--cached', '--others', '--exclude-standard'], { encoding: 'utf8' })
  .split('\n')
  .filter(existsSync);
const isSource = (file) => /^src\/(?!sim|testing)\w+\/(?!test\/).*\.ts$/.test(file) && !file.endsWith('.test.ts');
const isManual = (file) => /^(docs\/(?!design|development).*|(packages\/(bcache|client)\/)?README)\.md$/.test(file);
const sources = files.filter(isSource).map(codeOf);
for (const page of files.filter(isManual)) {
  const text = readFileSync(page, 'utf8').replace(/^ *```[\s\S]*?^ *```/gm, (block) => block.replace(/.+/g, ''));
  for (const { 1: code, index } of text.matchAll(/`([^`]+)`/g)) {
    const quote = code.replace(/\s+/g, ' ');
    if (!/(^| )[a-z]+ [a-z]+([ :;,]|$)/.test(quote) || command.test(quote)) continue;
    if (others.some((start) => quote.startsWith(start))) continue;
    // Flags, numbers and the prefixes of Redis errors are added when a message is built.
    const parts = quote.split(/…|--[a-z-]+|\d+|^[A-Z]{3,} /).map((part) => part.trim());
    if (sources.some((source) => parts.every((part) => source.includes(part)))) continue;
    console.error(
      `${page}:${text.slice(0, index).split('\n').length} quotes \`${quote}\`, which no source file contains`,
    );
    process.exitCode = 1;
  }
}

/** The text of a source file without its comments, and with concatenated strings joined. */
function codeOf(file) {
  return readFileSync(file, 'utf8').replace(/^ *(\/\/|\/?\*).*|['"`] \+\s+['"`]/gm, '');
}
