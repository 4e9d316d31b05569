interface PendingResponse {
  readonly promise: Promise<void>;
  readonly resolve: () => void;
  readonly reject: (error: unknown) => void;
}

/** Tracks the members that have asked this leader to remove them, and their pending responses. */
export class LeaveRequests {
  /** When each request expires, unless it is repeated. */
  readonly #expiresAtMs = new Map<number, number>();
  readonly #pending = new Map<number, PendingResponse>();

  /** The requesting members, in the order of their first request. Includes members whose removal has failed. */
  get ids(): ReadonlySet<number> {
    return new Set(this.#expiresAtMs.keys());
  }

  /** Whether the member is still waiting for a response. */
  isPending(id: number): boolean {
    return this.#pending.has(id);
  }

  /**
   * Records a request that expires at `untilMs`, and resolves when the member is removed. A repeated request gets the
   * same promise.
   */
  add(id: number, untilMs: number): Promise<void> {
    this.#expiresAtMs.set(id, untilMs);
    const existing = this.#pending.get(id);
    if (existing) return existing.promise;
    let settle: Omit<PendingResponse, 'promise'> | undefined;
    const promise = new Promise<void>((resolve, reject) => {
      settle = { resolve, reject };
    });
    this.#pending.set(id, { promise, ...settle! });
    return promise;
  }

  /** Completes the request of a member that has been removed. */
  resolve(id: number): void {
    this.#expiresAtMs.delete(id);
    this.#pending.get(id)?.resolve();
    this.#pending.delete(id);
  }

  /** Fails the pending response. The request remains recorded, so the leader tries the removal again. */
  reject(id: number, error: unknown): void {
    this.#pending.get(id)?.reject(error);
    this.#pending.delete(id);
  }

  /** Rejects and forgets the requests that have expired by this time. */
  rejectExpired(nowMs: number, createError: () => Error): void {
    for (const [id, untilMs] of this.#expiresAtMs) {
      if (untilMs > nowMs) continue;
      this.#expiresAtMs.delete(id);
      this.reject(id, createError());
    }
  }

  /** Rejects all requests. The members resend them to the next leader. */
  rejectAll(createError: () => Error): void {
    this.rejectExpired(Number.POSITIVE_INFINITY, createError);
  }
}
