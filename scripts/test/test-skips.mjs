// A reporter for `node --test`: it adds the name of each test to the file in TEST_RECORD, and whether it was skipped.
// `check-skips.mjs` reads that file.
import { appendFileSync } from 'node:fs';

/** The flags that add this reporter, if a record is wanted. They must follow a reporter with a destination. */
export const recordFlags = process.env.TEST_RECORD
  ? [`--test-reporter=${import.meta.url}`, '--test-reporter-destination=stderr']
  : [];

/** Call it for each event of the test runner. */
export function record({ type, data }) {
  if (!process.env.TEST_RECORD || (type !== 'test:pass' && type !== 'test:fail')) return;
  const skip = data.skip ?? data.todo ?? false;
  // Some versions of Node.js name the source of a test, and others its built file.
  const file = /([^/]*?)\.\w+$/.exec(data.file ?? '')?.[1];
  appendFileSync(process.env.TEST_RECORD, `${JSON.stringify({ file, name: data.name, skip })}\n`);
}

// biome-ignore lint/style/noDefaultExport: Node.js takes the default export as the reporter.
export default async function* reporter(events) {
  for await (const event of events) record(event);
  yield '';
}
