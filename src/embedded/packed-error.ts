import { ArgumentError } from '#base';

/** An error serialized for another thread. Structured cloning would drop its class and properties such as `code`. */
export interface PackedError {
  readonly className: string;
  /** The index of its nearest ancestor in `sharedClasses`. */
  readonly ancestor: number;
  readonly name: string;
  readonly message: string;
  readonly stack: string | undefined;
  readonly properties: object;
  readonly cause: PackedError | undefined;
}

/** The error classes available in both threads, most specific first. */
const sharedClasses: readonly (new (message: string, options?: ErrorOptions) => Error)[] = [
  ArgumentError,
  TypeError,
  RangeError,
  SyntaxError,
  ReferenceError,
  Error,
];
/** Limits the depth, because a chain of causes can be cyclic. */
const maxCauses = 8;

/** Serializes an error with its causes. Only properties with primitive values are kept, as others may not clone. */
export function packError(thrown: unknown, depth = 0): PackedError {
  const error = thrown instanceof Error ? thrown : new Error(String(thrown));
  const properties = Object.entries(error).filter(([, value]) =>
    ['string', 'number', 'boolean'].includes(typeof value),
  );
  return {
    className: error.constructor.name,
    ancestor: sharedClasses.findIndex((errorClass) => error instanceof errorClass),
    name: error.name,
    message: error.message,
    stack: error.stack,
    properties: Object.fromEntries(properties),
    cause: error.cause === undefined || depth === maxCauses ? undefined : packError(error.cause, depth + 1),
  };
}

/** Rebuilds an error. A class that only the worker has, such as `RaftError`, becomes a subclass with the same name. */
export function unpackError({ className, ancestor, name, message, stack, properties, cause }: PackedError): Error {
  const Ancestor = sharedClasses[ancestor]!;
  const Class =
    className === Ancestor.name
      ? Ancestor
      : Object.defineProperty(class extends Ancestor {}, 'name', { value: className });
  const error: Error = new Class(message, cause && { cause: unpackError(cause) });
  Object.assign(error, properties, { stack });
  if (error.name !== name) error.name = name;
  return error;
}

/** Returns a log line's fields, with the unpacked error added as `err`. */
export function withError(fields: object, error: PackedError | undefined): object {
  return error ? { ...fields, err: unpackError(error) } : fields;
}
