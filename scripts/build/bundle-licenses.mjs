// Collects the licence texts and notices of the third-party packages in a bundle. Throws if a package lacks one.
import { readdirSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';

/** The licences that may be bundled, each with words that only its full text contains. */
const terms = {
  'Apache-2.0': /END OF TERMS AND CONDITIONS/,
  'BSD-2-Clause': /Redistributions in binary form must reproduce/,
  'BSD-3-Clause': /Redistributions in binary form must reproduce.*endorse or promote/,
  ISC: /Permission to use, copy, modify, and(\/or)? distribute this software/,
  MIT: /Permission is hereby granted, free of charge/,
};
const copyrightLine = /^\W*(Copyright (?!notice|license|owner|holder|[[{]yyyy)\S.*)$/im;

/** Returns one text for each package that has one of the bundled `files`. */
export function licensesOf(files) {
  const packages = new Map();
  for (const file of files) {
    const folder = /^.*node_modules\/(?:@[^/]+\/)?[^/]+/.exec(file)?.[0];
    if (folder !== undefined) packages.set(folder, [...(packages.get(folder) ?? []), file]);
  }
  return [...new Set([...packages].map(([folder, bundled]) => licenseOf(resolve(folder), bundled)))];
}

function licenseOf(folder, bundled) {
  const { name, version, license = '' } = JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8'));
  const refuse = (why) => {
    throw new Error(
      `${name} ${version} cannot be bundled: ${why}. Replace it, or change scripts/build/bundle-licenses.mjs`,
    );
  };
  const ids = String(license).replace(/[()]/g, '').split(' AND ');
  for (const id of ids) if (!Object.hasOwn(terms, id)) refuse(`its licence "${id}" is not among the accepted ones`);
  const own = readdirSync(folder)
    .filter((file) => /^(licen[cs]e|copying|notice)/i.test(file))
    .map((file) => readFileSync(join(folder, file), 'utf8').trim());
  const parts = [...new Set(bundled.flatMap(headersOf))].sort().concat(own);
  const has = (id) => terms[id].test(parts.join(' ').replace(/\s+/g, ' '));
  // This text is the same for all packages. The others are valid only with their own notice.
  if (ids.includes('Apache-2.0') && !has('Apache-2.0') && parts.some((part) => copyrightLine.test(part)))
    parts.push(readFileSync(new URL('../../LICENSE', import.meta.url), 'utf8').trim());
  for (const id of ids) if (!has(id)) refuse(`it lacks the text of its licence ${id}`);
  if (ids.some((id) => id !== 'Apache-2.0') && !parts.some((part) => copyrightLine.test(part)))
    refuse('it lacks a copyright notice');
  return `${name} ${version} (${ids.join(' AND ')})\n\n${parts.join('\n\n')}\n`;
}

/** The comments of a file that have a copyright notice. The bundler removes them. */
function headersOf(file) {
  const comments = readFileSync(file, 'utf8').match(/^\/\*[\s\S]*?\*\/|(?:^\/\/.*\r?\n)+/gm) ?? [];
  return comments
    .map((comment) => comment.replace(/\*\/$|^[ \t]*(\/\/|\/\*+!?|\*(?!\/)) ?/gm, '').trim())
    .filter((text) => copyrightLine.test(text))
    .map((text) => (text.includes('Apache License') ? copyrightLine.exec(text)[1] : text));
}
