/**
 * Checks the order of the commands of one connection, whose callers do not wait for each other, against the requests of other
 * clients. Each write puts its number into places of its own kind, so a read shows exactly which writes were applied, and how often.
 */

/** A request and its result. The times are those of one clock. */
export interface OrderedRequest {
  /** For the requests of the connection, it grows in the order in which they are sent. */
  readonly number: number;
  /** Whether the connection sends it. Otherwise another client does. */
  readonly isOwn: boolean;
  /** The keys that a write changes. Empty for a read. */
  readonly places: readonly string[];
  sentAt: number;
  /** `Infinity` without a reply. */
  answeredAt: number;
  /** A request without a reply has an unknown outcome. A refused one has done nothing. */
  outcome: 'done' | 'refused' | 'unknown';
  /** For each key of a read, the numbers of the writes that it has, in their order. */
  found: ReadonlyMap<string, readonly number[]>;
}

/** The writes that a read has found, and those that it would have found if they had been applied. */
interface View {
  readonly read: OrderedRequest;
  readonly seen: readonly OrderedRequest[];
  readonly missed: readonly OrderedRequest[];
}

/**
 * Returns the first fault of the requests that were sent. `travelTime` is the longest time from the moment at which a node decides
 * where a failed pipeline ends until its client has the error.
 */
export function faultOfOrder(requests: readonly OrderedRequest[], travelTime: number): string | undefined {
  const writes = requests.filter(({ places }) => places.length > 0);
  const views = requests.filter(({ found }) => found.size > 0).map((read) => viewOf(read, writes));
  /** Whether `later` may only be applied behind `write`. A client that knows of a failure may go on without that write. */
  const needs = (later: OrderedRequest, write: OrderedRequest): boolean => {
    if (write.outcome === 'done') return precedes(write, later);
    if (!write.isOwn || !later.isOwn || later.number <= write.number) return false;
    return later.sentAt === write.sentAt || later.sentAt < write.answeredAt - travelTime;
  };
  const needed = new Map(writes.map((later) => [later, writes.filter((write) => needs(later, write))]));
  for (const write of writes) {
    if (write.outcome !== 'done' && !views.some(({ seen }) => seen.includes(write))) continue;
    if (write.outcome === 'refused') return `write ${write.number} was refused, but applied`;
    const failed = needed.get(write)!.find(({ outcome }) => outcome === 'refused');
    if (failed) return `write ${write.number} has overtaken write ${failed.number}, which was refused`;
  }
  for (const view of views) {
    const fault = faultOfSequences(view.read, needed) ?? faultOfMoment(view, views, needed);
    if (fault !== undefined) return `read ${view.read.number} ${fault}`;
  }
  return undefined;
}

/** For each write, those that must be applied before it. */
type Needed = ReadonlyMap<OrderedRequest, readonly OrderedRequest[]>;

function precedes(one: OrderedRequest, other: OrderedRequest): boolean {
  return one.isOwn && other.isOwn ? one.number < other.number : one.answeredAt < other.sentAt;
}

function viewOf(read: OrderedRequest, writes: readonly OrderedRequest[]): View {
  const having = (isFound: boolean): OrderedRequest[] =>
    writes.filter(({ number, places }) => places.some((key) => read.found.get(key)?.includes(number) === isFound));
  return { read, seen: having(true), missed: having(false) };
}

/** Each key has a write at most once, and behind those that it needs. */
function faultOfSequences({ found }: OrderedRequest, needed: Needed): string | undefined {
  const writes = [...needed.keys()];
  for (const [key, numbers] of found)
    for (const [at, number] of numbers.entries()) {
      const write = writes.find((one) => one.number === number && one.places.includes(key));
      if (!write) return `finds write ${number} in ${key}, which no client has sent`;
      if (numbers.includes(number, at + 1)) return `finds write ${number} twice in ${key}`;
      const overtaken = needed.get(write)!.find((one) => numbers.includes(one.number, at + 1));
      if (overtaken) return `finds write ${number} before write ${overtaken.number} in ${key}`;
    }
  return undefined;
}

/** A read shows the state of one moment: behind all that precedes it, and before all that follows it. */
function faultOfMoment({ read, seen, missed }: View, views: readonly View[], needed: Needed): string | undefined {
  const early = seen.find((write) => precedes(read, write));
  if (early) return `finds write ${early.number}, which was sent after it`;
  const applied = new Map<OrderedRequest, string>();
  for (const write of needed.keys())
    if (write.outcome === 'done' && precedes(write, read)) applied.set(write, 'it was acknowledged and is earlier');
  for (const other of views) {
    const isEarlier = precedes(other.read, read) || other.missed.some((write) => seen.includes(write));
    if (isEarlier) for (const write of other.seen) applied.set(write, `the earlier read ${other.read.number} finds it`);
  }
  for (const write of seen) applied.set(write, 'it finds another part of it');
  // The loop also visits what it adds.
  for (const later of applied.keys())
    for (const write of needed.get(later)!)
      if (!applied.has(write)) applied.set(write, `the later write ${later.number} was applied`);
  const lost = missed.find((write) => applied.has(write));
  return lost && `does not find write ${lost.number}, although ${applied.get(lost)}`;
}
