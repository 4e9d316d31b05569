import { fileURLToPath } from 'node:url';

/** The source location from which an application called a function. */
export interface CallSite {
  readonly file: string;
  /** Changes when the file is edited or is imported again with a different query string. */
  readonly version: string;
  /** The lines and columns of the calls within the file. */
  readonly position: string;
  /**
   * Whether a development server loaded the file. Such a server reruns even an unchanged file if its imports change.
   */
  readonly isHot: boolean;
}

/** A stack frame, including methods that are missing from some runtimes or from Node.js's type definitions. */
type Frame = NodeJS.CallSite & { getScriptNameOrSourceURL?(): string | null; getScriptHash?(): string };

/** Where `callee` is being called. Undefined if the runtime does not expose it. */
export function callSiteOf(callee: (...args: never[]) => unknown): CallSite | undefined {
  const frames = framesAbove(callee);
  const [first] = frames;
  const name = first && nameOf(first);
  if (!name) return undefined;
  const framesInFile = frames.filter((frame) => nameOf(frame) === name);
  return {
    file: pathOf(name),
    version: `${name} ${first.getScriptHash?.()}`,
    position: framesInFile.map((frame) => `${frame.getLineNumber()}:${frame.getColumnNumber()}`).join(),
    // Vite and webpack load modules with `eval`, and Turbopack writes them to `.next`. Checking NODE_ENV excludes test
    // runners, which set it to `test`.
    isHot: process.env['NODE_ENV'] === 'development' && (first.isEval() || /[\\/]\.next[\\/]/.test(name)),
  };
}

function nameOf(frame: Frame): string | null | undefined {
  return frame.getScriptNameOrSourceURL?.() ?? frame.getFileName();
}

/** Normalizes a script name. Turbopack initially uses a path, but switches to a URL with a query after an edit. */
function pathOf(name: string): string {
  try {
    return fileURLToPath(name);
  } catch {
    return name.replace(/\?.*/, '');
  }
}

/** Returns the stack frames of `callee`'s callers, innermost first, regardless of the application's stack settings. */
function framesAbove(callee: (...args: never[]) => unknown): readonly Frame[] {
  const { prepareStackTrace, stackTraceLimit } = Error;
  // Use `Reflect.set`, which does not throw if the application has frozen `Error`.
  Reflect.set(Error, 'prepareStackTrace', (_: Error, frames: Frame[]) => frames);
  Reflect.set(Error, 'stackTraceLimit', 10);
  try {
    const holder: { stack?: unknown } = {};
    Error.captureStackTrace(holder, callee);
    return Array.isArray(holder.stack) ? holder.stack : [];
  } finally {
    Reflect.set(Error, 'prepareStackTrace', prepareStackTrace);
    Reflect.set(Error, 'stackTraceLimit', stackTraceLimit);
  }
}
