import type { SimNode } from './world.ts';

/** Finds values that return although a node that held them has overwritten or deleted them. */
export class Overwritten {
  readonly #spaces: readonly string[];
  /** The start of the node that overwrote each value. */
  readonly #by = new Map<string, { readonly node: SimNode; readonly start: number }>();

  constructor(spaces: readonly string[]) {
    this.#spaces = spaces;
  }

  /** Runs a write of a node, and remembers which values it replaced or removed there. */
  note(node: SimNode, write: () => void): void {
    const before = this.#valuesOf(node);
    write();
    const after = this.#valuesOf(node);
    for (const value of before) if (!after.has(value)) this.#by.set(value, { node, start: node.starts });
  }

  /** A node that crashed may have taken its write with it. */
  faults(nodes: readonly SimNode[]): string[] {
    return nodes.flatMap((holder) =>
      [...this.#valuesOf(holder)].flatMap((value) => {
        const by = this.#by.get(value);
        return by === undefined || by.node.starts !== by.start
          ? []
          : [`${holder.name} has ${value}, which ${by.node.name} has overwritten`];
      }),
    );
  }

  /** Key and value of all objects. Each one is written once, so it identifies its write. */
  #valuesOf({ replica: { store } }: SimNode): Set<string> {
    const found = new Set<string>();
    for (const name of this.#spaces) {
      const space = store.space(name);
      for (const key of store.entries.keysOf(space)) {
        const value = store.entries.valueAt(store.entries.find(space, key));
        if (typeof value === 'object') found.add(`${name}/${key} = ${JSON.stringify(value)}`);
      }
    }
    return found;
  }
}
