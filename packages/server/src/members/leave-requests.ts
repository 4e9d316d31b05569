interface Request {
  readonly promise: Promise<void>;
  readonly resolve: () => void;
  readonly reject: (error: unknown) => void;
}

/** The members that have asked this leader to remove them, and the answers that they wait for. */
export class LeaveRequests {
  readonly #ids = new Set<number>();
  readonly #unanswered = new Map<number, Request>();

  /** In the order of their first requests. A member whose removal has failed is still among them. */
  get ids(): ReadonlySet<number> {
    return this.#ids;
  }

  isUnanswered(id: number): boolean {
    return this.#unanswered.has(id);
  }

  /** Resolves when the member was removed. A repeated request gets the same answer. */
  add(id: number): Promise<void> {
    this.#ids.add(id);
    const known = this.#unanswered.get(id);
    if (known) return known.promise;
    let settle: Omit<Request, 'promise'> | undefined;
    const promise = new Promise<void>((resolve, reject) => {
      settle = { resolve, reject };
    });
    this.#unanswered.set(id, { promise, ...settle! });
    return promise;
  }

  removed(id: number): void {
    this.#ids.delete(id);
    this.#unanswered.get(id)?.resolve();
    this.#unanswered.delete(id);
  }

  failed(id: number, error: unknown): void {
    this.#unanswered.get(id)?.reject(error);
    this.#unanswered.delete(id);
  }

  /** Refuses all requests. The members repeat them to the next leader. */
  refuseAll(error: () => Error): void {
    for (const id of this.#ids) this.failed(id, error());
    this.#ids.clear();
  }
}
