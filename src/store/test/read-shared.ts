import { MessageChannel, receiveMessageOnPort } from 'node:worker_threads';
import { SharedReader } from '../shared-reader.ts';
import type { SharingMessage, StoreSharing } from '../sharing/sharing.ts';

/** A reader in this thread. */
export function readerOf(sharing: StoreSharing): SharedReader {
  const { port1, port2 } = new MessageChannel();
  port2.unref();
  return new SharedReader(
    sharing.open(port1),
    () => receiveMessageOnPort(port2)?.message as SharingMessage | undefined,
  );
}

/** Whether a value equals that of `valueFor` for this revision. */
export function isWhole(bytes: Uint8Array, at: number, length: number, revision: number): boolean {
  for (let i = 0; i < length; i++) if (bytes[at + i] !== ((revision * 31 + i * 7) & 0xff)) return false;
  return true;
}
