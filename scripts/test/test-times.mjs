// A reporter for `node --test`: one line of JSON with the duration of each file.
import { resolve } from 'node:path';
import { record } from './test-skips.mjs';

// biome-ignore lint/style/noDefaultExport: Node.js takes the default export as the reporter.
export default async function* times(events) {
  for await (const { type, data } of events) {
    record({ type, data });
    if (type === 'test:complete' && data.nesting === 0 && resolve(data.name) === data.file)
      yield `${JSON.stringify({ file: data.file, ms: data.details.duration_ms })}\n`;
  }
}
