import { cacheServiceV1, type GrpcMethod } from '@dcache/protocol';

/** How consecutive writes of one key and method become one request. */
export interface MergeRule<Request, Response> {
  /** Returns a request with the effect of both, or undefined if they must be sent separately. */
  combine(earlier: Request, later: Request, acceptedValueBytes: number): Request | undefined;
  /** Returns the response to each of the combined requests. */
  split(response: Response, requests: readonly Request[]): Response[];
  /** What a read returns directly after this write. */
  valueAfter?(request: Request, response: Response): Buffer | undefined;
}

/** Larger sums are sent separately, because an overflow would fail all their increments. */
const maxAmount = 2n ** 32n;

const rules = new Map<object, unknown>([
  rule(cacheServiceV1.increment, {
    combine(earlier, later) {
      const amount = earlier.amount + later.amount;
      // With equal signs, no intermediate value overflows unless the last one does.
      const isSmall = earlier.amount < 0n === later.amount < 0n && amount < maxAmount && amount > -maxAmount;
      const hasSameTtl = earlier.ttlMs === later.ttlMs && earlier.noTtl === later.noTtl;
      return isSmall && hasSameTtl ? { ...earlier, amount } : undefined;
    },
    split(response, requests) {
      let value = requests.reduce((rest, { amount }) => rest - amount, response.value);
      return requests.map(({ amount }) => {
        value += amount;
        return { ...response, value };
      });
    },
    valueAfter: (_, { value }) => Buffer.from(String(value)),
  }),
  rule(cacheServiceV1.set, {
    combine(earlier, later, acceptedValueBytes) {
      // A value above the server's limit must fail, and must fail alone.
      const arePlain = [earlier, later].every((set) => !set.condition.case && set.value.length <= acceptedValueBytes);
      return arePlain ? later : undefined;
    },
    split(response, requests) {
      // The revision of an overwritten value must not satisfy `ifRevision`.
      const overwritten = { ...response, revision: response.revision > 0n ? response.revision - 1n : 0n };
      return requests.map((_, at) => (at === requests.length - 1 ? response : overwritten));
    },
    valueAfter: ({ value }) => Buffer.from(value),
  }),
  rule(cacheServiceV1.delete, {
    combine: (earlier, later) => (earlier.condition.case || later.condition.case ? undefined : earlier),
    split: (response, requests) => requests.map((_, at) => (at === 0 ? response : { ...response, deleted: false })),
    valueAfter: () => undefined,
  }),
  rule(cacheServiceV1.touch, {
    combine: (_, later) => later,
    split: (response, requests) => requests.map(() => response),
  }),
]);

export function mergeRuleOf<Request, Response>(
  method: GrpcMethod<Request, Response>,
): MergeRule<Request, Response> | undefined {
  return rules.get(method) as MergeRule<Request, Response> | undefined;
}

function rule<Request, Response>(
  method: GrpcMethod<Request, Response>,
  merge: NoInfer<MergeRule<Request, Response>>,
): [object, unknown] {
  return [method, merge];
}
