// Changes modules while Node.js loads them.

import { commandBugs } from './command-bugs.mjs';
import { testBugs } from './test-bugs.mjs';

const bug = [...commandBugs, ...testBugs].find(({ name }) => name === process.env.ZOO_BUG);

export async function load(url, context, next) {
  const loaded = await next(url, context);
  const edits = [bug, bug.also].flatMap((change) => (change && url.endsWith(`/${change.file}`) ? change.edits : []));
  if (edits.length === 0) return loaded;
  return { ...loaded, source: edits.reduce((text, [from, to]) => text.replace(from, () => to), String(loaded.source)) };
}
