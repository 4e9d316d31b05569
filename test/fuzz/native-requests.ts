// The largest requests of gRPC and of the native HTTP API.

import { ByteWriter } from '#base';
import { defaultLimits, maxManyKeys } from '#protocol';
import { httpRequest } from './observers.ts';
import { type Draft, longWord, type Part, repeated, type Words } from './words.ts';

export type Choose = <const Item>(items: readonly Item[]) => Item;

const { maxValueBytes, maxKeyBytes } = defaultLimits;
const long = (unit: string, bytes: number): Part => longWord('', unit, '', { times: Math.floor(bytes / unit.length) });

/** A method, and then the number and the bytes of each field. `1.2` is field 2 of a message in field 1. */
export function grpcDraft(pick: Choose): Draft {
  const key = pick(['string1', '{n}', ...[8_000, 16_400, maxKeyBytes - 8].map((bytes) => `${'a'.repeat(bytes)}{n}`)]);
  const keys = (field: string): Part =>
    repeated([field, key], { times: Math.min(maxManyKeys, Math.floor(maxValueBytes / key.length)) });
  const one = pick(['string1', 'hash1', long(pick(['a', '\xff']), maxKeyBytes)]);
  const single = pick(['Get', 'GetNear', 'Delete', 'Increment', 'Touch', 'Scan', 'Watch']);
  const any = pick([
    'GetMany',
    'SetMany',
    'DeleteMany',
    'Watch',
    'Set',
    single,
    '/pb.Cache/Set',
    '/grpc.health.v1.Health/Check',
  ]);
  return pick<Draft>([
    [pick(['GetMany', 'DeleteMany']), keys('1')],
    ['SetMany', keys('1.1')],
    ['Watch', keys('2')],
    [pick(['Set', '/pb.Cache/Set']), '1', one, '2', long('a', maxValueBytes)],
    [single, '1', one],
    ['Scan', '2', pick(['', long('1', maxValueBytes)])],
    // As many fields as fit into a message: known ones, unknown ones, and those of an inner message.
    [
      any,
      pick([
        repeated([pick(['1', '2', '15']), ''], { times: maxValueBytes / 2 }),
        repeated([pick(['1.1', '1.15']), ''], { times: maxValueBytes / 4 }),
      ]),
    ],
  ]);
}

/** The path of a call, and its message with the prefix of gRPC. */
export function grpcCall([method, ...fields]: Words): { readonly path: string; readonly message: Uint8Array } {
  const writer = new ByteWriter().raw(new Uint8Array(5));
  const put = (to: ByteWriter, [number, ...inner]: Words, bytes: Uint8Array): ByteWriter => {
    const value = inner.length > 0 ? put(new ByteWriter(16), inner, bytes).finish() : bytes;
    return to
      .varint(8 * Number(number) + 2)
      .varint(value.length)
      .raw(value);
  };
  const empty = new Uint8Array();
  for (let at = 0; at < fields.length; at += 2)
    put(writer, fields[at]!.split('.'), fields[at + 1] ? Buffer.from(fields[at + 1]!, 'latin1') : empty);
  const message = Buffer.from(writer.finish());
  message.writeUInt32BE(message.length - 5, 1);
  return { path: method!.startsWith('/') ? method! : `/dcache.v1.Cache/${method}`, message };
}

/** A method, a body, and the parts of the target. */
export function httpDraft(pick: Choose): Draft {
  const maxTargetBytes = 3 * maxKeyBytes;
  const key = pick([
    'string1',
    'hash1',
    'set1',
    'a',
    long('a', maxKeyBytes),
    long('%FF', maxTargetBytes - 100),
    long('../', maxKeyBytes),
  ]);
  const keys = pick([
    repeated([pick(['&key=string1', '&key=set1', `&key=${'%FF'.repeat(60)}{n}`])], { times: maxManyKeys }),
    long(pick(['&key=a', '&', '=']), maxTargetBytes - 100),
  ]);
  return pick<Draft>([
    ['PUT', long(pick(['a', '\xff']), maxValueBytes), '/', key],
    [pick(['GET', 'DELETE']), '', '/', key],
    ['POST', '', '/', key, pick(['?add=1', '?touch=1h'])],
    ['GET', '', pick(['/-/values?', '/-/watch?']), keys],
    ['GET', '', pick(['/-/keys?prefix=', '/-/watch?prefix=']), pick(['', key])],
    ['DELETE', '', '/-/keys?prefix=', key],
  ]);
}

export function httpText([method, body, ...target]: Words): string {
  return httpRequest(method!, target.join(''), body, 'Connection: close\r\n');
}
