/** Holds the events of a process while it is paused. */
export class Gate {
  #held: (() => void)[] | undefined;

  pass(run: () => void): void {
    if (this.#held) this.#held.push(run);
    else run();
  }

  close(): void {
    this.#held ??= [];
  }

  open(): void {
    const held = this.#held ?? [];
    this.#held = undefined;
    for (const run of held) run();
  }
}
