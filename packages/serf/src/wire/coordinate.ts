import type { Coordinate } from '../core/message.js';
import { MsgpackReader, MsgpackWriter, WireError } from './msgpack.js';

/** First byte of an ack's payload. */
const payloadVersion = 1;
/** Maximum number of components that are read. Valid coordinates have eight. */
const maxDimensions = 64;

/** Encodes a coordinate as the payload of an ack: `01` and the coordinate. */
export function encodeCoordinate(coordinate: Coordinate): Uint8Array {
  const out = new MsgpackWriter().u8(payloadVersion);
  writeCoordinate(out, coordinate);
  return out.copy();
}

/** Decodes the optional coordinate in an ack. Returns undefined if it is missing, invalid or of another version. */
export function decodeCoordinate(payload: Uint8Array): Coordinate | undefined {
  if (payload[0] !== payloadVersion) return undefined;
  try {
    return readCoordinate(new MsgpackReader(payload, 1));
  } catch (error) {
    if (error instanceof WireError) return undefined;
    throw error;
  }
}

export function writeCoordinate(out: MsgpackWriter, coordinate: Coordinate): void {
  out.map(4).text('Adjustment').float(coordinate.adjustment).text('Error').float(coordinate.error);
  out.text('Height').float(coordinate.height).text('Vec').array(coordinate.vec.length);
  for (const component of coordinate.vec) out.float(component);
}

function readCoordinate(reader: MsgpackReader): Coordinate {
  let adjustment = 0;
  let error = 0;
  let height = 0;
  let vec: number[] = [];
  reader.struct((key) => {
    if (key === 'Adjustment') adjustment = reader.float();
    else if (key === 'Error') error = reader.float();
    else if (key === 'Height') height = reader.float();
    else if (key === 'Vec') {
      const length = reader.array();
      if (length > maxDimensions) throw new WireError(`coordinate has too many components: ${length}`);
      vec = Array.from({ length }, () => reader.float());
    } else return false;
    return true;
  });
  return { vec, error, adjustment, height };
}
