import { create } from '@bufbuild/protobuf';
import {
  ChangeKind,
  type WatchRequest,
  WatchRequestSchema,
  type WatchResponse,
  WatchResponseSchema,
} from '../gen/dcache/v1/cache_pb.ts';
import type { WatchedKind, WatchFilter, WatchUpdate } from '../watch.ts';

const wireKinds: Readonly<Record<WatchedKind, ChangeKind>> = {
  set: ChangeKind.SET,
  delete: ChangeKind.DELETE,
  touch: ChangeKind.TOUCH,
  expired: ChangeKind.EXPIRED,
  evicted: ChangeKind.EVICTED,
  clear: ChangeKind.CLEAR,
};
const kindsByNumber = new Map(Object.entries(wireKinds).map(([kind, number]) => [number, kind as WatchedKind]));

export function v1WatchRequest(filter: WatchFilter, position: string): WatchRequest {
  return create(WatchRequestSchema, {
    position,
    ...('keys' in filter ? { keys: [...filter.keys] } : { prefix: filter.prefix }),
  });
}

export function v1WatchResponse({ changes, position, hasGap }: WatchUpdate): WatchResponse {
  return create(WatchResponseSchema, {
    changes: changes.map((change) => ({ ...change, kind: wireKinds[change.kind], revision: BigInt(change.revision) })),
    position,
    compacted: hasGap,
  });
}

/** Decodes a watch response. An unknown change kind from a newer version becomes `set`, so clients reread the key. */
export function fromV1WatchResponse({ changes, position, compacted }: WatchResponse): WatchUpdate {
  return {
    changes: changes.map((change) => ({
      kind: kindsByNumber.get(change.kind) ?? 'set',
      key: change.key,
      revision: Number(change.revision),
      position: change.position,
    })),
    position,
    hasGap: compacted,
  };
}
