// Plants the bug that the variable ZOO_BUG names in all modules that are loaded later.
import { registerHooks } from 'node:module';
import { commandBugs } from './command-bugs.mjs';
import { testBugs } from './test-bugs.mjs';

const bug = [...commandBugs, ...testBugs].find(({ name }) => name === process.env.ZOO_BUG);

registerHooks({
  load(url, context, next) {
    const loaded = next(url, context);
    const edits = [bug, bug.also].flatMap((change) => (change && url.endsWith(`/${change.file}`) ? change.edits : []));
    if (edits.length === 0) return loaded;
    return {
      ...loaded,
      source: edits.reduce((text, [from, to]) => text.replace(from, () => to), String(loaded.source)),
    };
  },
});
