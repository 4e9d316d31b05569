/**
 * Determines which memory an open snapshot can still see. Opening a view ends the current epoch. Memory that was
 * created in an epoch up to `newestView` may be visible to a view, so it must not be changed: pages are copied before a
 * write, and segments are not reused. Later memory can be changed.
 */
export class Epochs {
  /** The epoch assigned to newly allocated memory. */
  current: number = 0;
  /** The newest epoch that is visible to an open view, or -1. Invariant: newestView < current. */
  newestView: number = -1;
  readonly #openViews: Set<number> = new Set();

  get hasOpenViews(): boolean {
    return this.newestView >= 0;
  }

  /** Opens a view of all existing memory. Returns the number that `close` needs. */
  open(): number {
    const view = this.current++;
    this.#openViews.add(view);
    this.newestView = view;
    return view;
  }

  close(view: number): void {
    this.#openViews.delete(view);
    this.newestView = Math.max(-1, ...this.#openViews);
  }

  /** Whether an open view sees memory that was created in the epoch `birth`, and freed in the epoch `end`. */
  hasViewBetween(birth: number, end: number): boolean {
    for (const view of this.#openViews) if (birth <= view && view < end) return true;
    return false;
  }

  /** Whether memory from this epoch may be visible to an open view. */
  isVisibleToView(epoch: number): boolean {
    return epoch <= this.newestView;
  }
}
