import { ArgumentError, checkKnownOptions, type Known, show } from '#base';
import { UnreadableValue } from '../core/record/entry.ts';

/** Converts the instances of one class to plain data and back. */
// biome-ignore lint/suspicious/noExplicitAny: each class of the option has its own types, which its functions declare.
export interface ValueClass<T extends object = any, Data = any> {
  /** The class. Instances of its subclasses do not match. */
  readonly type: { readonly prototype: T };
  encode(value: T): Data;
  decode(data: Data): T;
  /** Whether all readers share one frozen instance, which no method may change. By default, each hit builds its own. */
  readonly immutable?: boolean | undefined;
  /** The bytes of memory that an instance takes. By default, they are estimated from its data and its public fields. */
  size?(value: T): number;
}

export interface NamedClass extends ValueClass<object, unknown> {
  readonly name: string;
}

/** The classes that a cache can store: the Temporal types, and those of its `classes` option. */
export interface Classes {
  readonly byPrototype: ReadonlyMap<object | null, NamedClass>;
  readonly byName: ReadonlyMap<string, NamedClass>;
  /** Whether the option has added any class. */
  readonly hasOwn: boolean;
}

const classOptionNames: Known<ValueClass> = { type: true, encode: true, decode: true, immutable: true, size: true };

/** Validates the `classes` option. Throws an `ArgumentError` that names the invalid class. */
export function resolveClasses(option: Readonly<Record<string, ValueClass>> = {}): Classes {
  if (Object.prototype.toString.call(option) !== '[object Object]')
    throw new ArgumentError(
      `classes must be an object such as { Decimal: { type, encode, decode } }, got ${show(option)}`,
    );
  const byPrototype = new Map<object | null, NamedClass>();
  const byName = new Map<string, NamedClass>();
  for (const [name, valueClass] of [...temporalClasses(), ...Object.entries(option)]) {
    const subject = `classes[${show(name)}]`;
    checkKnownOptions(valueClass, classOptionNames, subject);
    const { type, encode, decode, immutable = false, size } = valueClass;
    if (typeof type !== 'function' || typeof encode !== 'function' || typeof decode !== 'function')
      throw new ArgumentError(`${subject} requires a class as type, and the functions encode and decode`);
    if (typeof immutable !== 'boolean')
      throw new ArgumentError(`${subject}.immutable must be a boolean, got ${show(immutable)}`);
    if (size !== undefined && typeof size !== 'function')
      throw new ArgumentError(`${subject}.size must be a function that returns a number of bytes, got ${show(size)}`);
    const { prototype } = valueClass.type;
    if (
      byName.has(name) ||
      byPrototype.has(prototype) ||
      prototype === Object.prototype ||
      prototype === Array.prototype
    )
      throw new ArgumentError(`the cache already supports the name or the type of ${subject}; remove it`);
    const named = { name, type, encode, decode, immutable, ...(size && { size }) };
    byPrototype.set(prototype, named);
    byName.set(name, named);
  }
  return { byPrototype, byName, hasOwn: Object.keys(option).length > 0 };
}

/** Calls the `decode` of a class, and freezes an immutable instance. Throws an `UnreadableValue` if that fails. */
export function buildInstance(valueClass: NamedClass, data: unknown): object {
  try {
    const instance = valueClass.decode(data);
    if (Object.getPrototypeOf(instance) !== valueClass.type.prototype)
      throw new TypeError('it has returned another type');
    return valueClass.immutable ? Object.freeze(instance) : instance;
  } catch (cause) {
    throw new UnreadableValue(`the decode function of the class ${show(valueClass.name)} has failed`, { cause });
  }
}

const typesWithExactText = ['PlainDate', 'PlainTime', 'PlainDateTime', 'PlainYearMonth', 'PlainMonthDay'] as const;
const dateUnits = ['years', 'months', 'weeks', 'days'] as const;
const timeUnits = ['hours', 'minutes', 'seconds', 'milliseconds', 'microseconds', 'nanoseconds'] as const;
const durationUnits = [...dateUnits, ...timeUnits];

/** The names and the data are part of the wire format. */
function temporalClasses(): [name: string, valueClass: ValueClass][] {
  // Node.js can be built without Temporal.
  if (typeof Temporal === 'undefined') return [];
  const { Duration, Instant, ZonedDateTime } = Temporal;
  const classes: Record<string, ValueClass> = {
    Instant: {
      type: Instant,
      encode: (value: Temporal.Instant) => value.epochNanoseconds,
      decode: (nanoseconds: bigint) => new Instant(nanoseconds),
    },
    // Its text has an offset, which a node with other time zone rules would reject.
    ZonedDateTime: {
      type: ZonedDateTime,
      encode: (value: Temporal.ZonedDateTime) => [value.epochNanoseconds, value.timeZoneId, value.calendarId],
      decode: (fields: [bigint, string, string]) => new ZonedDateTime(...fields),
    },
    // Its text would turn 1,500 milliseconds into 1.5 seconds.
    Duration: {
      type: Duration,
      encode: (value: Temporal.Duration) => durationUnits.map((unit) => value[unit]),
      decode: (fields: number[]) => new Duration(...fields),
    },
  };
  for (const name of typesWithExactText) {
    const type = Temporal[name];
    classes[name] = { type, encode: (value: object) => value.toString(), decode: (text: string) => type.from(text) };
  }
  return Object.entries(classes).map(([name, valueClass]) => [`Temporal.${name}`, { ...valueClass, immutable: true }]);
}

export const builtInClasses: Classes = resolveClasses();
