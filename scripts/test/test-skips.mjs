// A reporter for `node --test`: it adds the name of each test to the file in TEST_RECORD, and why it was skipped or has failed.
// `check-skips.mjs` and `print-failures.mjs` read that file.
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
  const file = /([^/\\]*?)\.\w+$/.exec(data.file ?? '')?.[1];
  const failure = skip === false ? describe(data.details?.error) : undefined;
  appendFileSync(process.env.TEST_RECORD, `${JSON.stringify({ file, name: data.name, skip, failure })}\n`);
}

/** One line with the place in the test and the message. Undefined if the cause is in another test. */
function describe(error) {
  if (!error || ['subtestsFailed', 'cancelledByParent'].includes(error.failureType)) return undefined;
  const { message = error.message, stack } = error.cause ?? error;
  const line = /\.test\.\w+:(\d+)/.exec(stack)?.[1];
  // A test that runs other tests has their report as its message.
  const text = String(message).replace(/^.*?(?=not ok \d|✖ failing tests)/s, '');
  return `${line ? `line ${line}: ` : ''}${text.replace(/\s+/g, ' ').slice(0, 600)}`;
}

// biome-ignore lint/style/noDefaultExport: Node.js takes the default export as the reporter.
export default async function* reporter(events) {
  for await (const event of events) record(event);
  yield '';
}
