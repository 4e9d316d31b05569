// Checks all documents. Each link within the repository must lead to an existing file and heading, and each file of source that
// a page names must exist. So must each page and heading that a comment, message, alert or deployment file names.
// The index of the design pages must be complete.
// A code block below a line with only a link to a file must be equal to the file; --write copies the files.
// Prints each line that breaks a rule, and exits with 1.
import { execFileSync } from 'node:child_process';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';

const root = join(dirname(fileURLToPath(import.meta.url)), '../..');
const files = execFileSync('git', ['ls-files', '--cached', '--others', '--exclude-standard', '*.md'], { cwd: root })
  .toString()
  .split('\n')
  .filter((file) => file !== '' && existsSync(join(root, file)));
const texts = new Map(files.map((file) => [file, readFileSync(join(root, file), 'utf8')]));
const faults = [];

/** The anchors of the headings of a page, and those that it keeps for old links. */
function anchorsOf(text) {
  const outside = text.replace(/^```[\s\S]*?^```/gm, '');
  return new Set([
    ...[...outside.matchAll(/<a id="([^"]+)">/g)].map(([, id]) => id),
    ...[...outside.matchAll(/^#+ (.*)$/gm)].map(([, heading]) =>
      heading
        .toLowerCase()
        .replace(/[^\p{L}\p{N}\s_-]/gu, '')
        .replace(/\s/g, '-'),
    ),
  ]);
}

for (const [file, text] of texts)
  for (const [at, line] of text.split('\n').entries())
    for (const [, target] of line.matchAll(/\]\(([^)\s]+)\)/g)) {
      if (/^[a-z]+:/.test(target)) continue;
      const [path, anchor] = target.split('#');
      const place = path === '' ? file : join(dirname(file), path);
      if (!existsSync(join(root, place))) faults.push(`${file}:${at + 1} links to ${target}, which does not exist`);
      else if (anchor && texts.has(place) && !anchorsOf(texts.get(place)).has(anchor))
        faults.push(`${file}:${at + 1} links to ${target}, but the page has no such heading`);
    }

/** All files of the repository, to find the one that a document names by the end of its path. */
const known = execFileSync('git', ['ls-files', '--cached', '--others', '--exclude-standard'], { cwd: root })
  .toString()
  .split('\n')
  .map((file) => `/${file}`);
for (const [file, text] of texts)
  for (const [at, line] of text
    .replace(/^```[\s\S]*?^```/gm, (block) => block.replaceAll(/.+/g, ''))
    .split('\n')
    .entries())
    for (const [, path] of line.matchAll(/`((?:[\w.@-]+\/)+[\w.-]+\.(?:ts|mjs|md|proto|txt)|[\w.-]+\.(?:ts|proto))`/g))
      if (!known.some((one) => one.endsWith(`/${path}`)))
        faults.push(`${file}:${at + 1} names ${path}, which does not exist`);

// Several packages have an `options.test.ts`, so the end of a path could match the wrong file. The guides must be unambiguous.
for (const [, path] of texts.get('CONTRIBUTING.md').matchAll(/`([\w./-]+\.ts)`/g)) {
  const matches = known.filter((one) => one.endsWith(`/${path}`));
  if (matches.length > 1) faults.push(`CONTRIBUTING.md names ${path}, which can mean several files; add its directory`);
}

for (const file of texts.keys()) {
  const name = /^docs\/design\/(?!README)(.+)$/.exec(file)?.[1];
  if (name && !texts.get('docs/design/README.md').includes(`](${name})`))
    faults.push(`docs/design/README.md must link to ${name}`);
}

const pageInSource = 'docs/[a-z/-]+\\.md(#[A-Za-z0-9_-]+)?';
const mentions = execFileSync('git', ['grep', '--untracked', '-InoE', pageInSource, '--', ':!*.md'], { cwd: root });
for (const [, place, page, anchor] of mentions.toString().matchAll(/^(.+:\d+):([^#\n]+)(?:#(.+))?$/gm)) {
  if (!texts.has(page)) faults.push(`${place} names ${page}, which does not exist`);
  else if (anchor && !anchorsOf(texts.get(page)).has(anchor))
    faults.push(`${place} names ${page}#${anchor}, but the page has no such heading`);
}

/** A line with only a link to a file, and the code block below it. */
const shown = /^(\[[^\]]+\]\(([^)#]+)\):\n\n```\w+\n)([\s\S]*?)(?=^```$)/gm;
for (const [file, text] of texts) {
  const current = text.replace(shown, (all, head, target, code) => {
    const path = join(root, dirname(file), target);
    const source = existsSync(path) ? readFileSync(path, 'utf8') : code;
    if (source !== code && !process.argv.includes('--write'))
      faults.push(`${file} does not show the present ${target}: run node scripts/check/check-docs.mjs --write`);
    return source === code ? all : head + source;
  });
  if (current !== text && process.argv.includes('--write')) writeFileSync(join(root, file), current);
}

for (const fault of faults) console.error(fault);
if (faults.length > 0) process.exit(1);
