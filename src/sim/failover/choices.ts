import type { Scheduler } from '../scheduler.ts';

/** The values of some choices, by their names. */
export type Case = Readonly<Record<string, string>>;

export interface Choice {
  readonly name: string;
  readonly value: string;
  readonly options: readonly string[];
}

/** The small choices of a story, such as its fault. The seed makes those that the case leaves open. */
export class Choices {
  readonly made: Choice[] = [];
  readonly #scheduler: Scheduler;
  readonly #given: Case;

  constructor(scheduler: Scheduler, given: Case) {
    this.#scheduler = scheduler;
    this.#given = given;
  }

  /** A repeated option is drawn more often. Throws a `TypeError` if the case has a value that is no option. */
  choose<const Value extends string | number | boolean>(name: string, options: readonly Value[]): Value {
    const drawn = this.#scheduler.pick(options);
    const given = this.#given[name];
    const value = given === undefined ? drawn : options.find((option) => String(option) === given);
    const texts = [...new Set(options.map(String))];
    if (value === undefined) throw new TypeError(`${name} is ${given}; here it takes one of ${texts.join(', ')}`);
    this.made.push({ name, value: String(value), options: texts });
    return value;
  }
}

/** Calls `play` once for each combination of the choices that it returns. Later choices may depend on earlier ones. */
export async function enumerate(play: (given: Case) => Promise<readonly Choice[]>, given: Case = {}): Promise<void> {
  const fixed = { ...given };
  for (const { name, value, options } of await play(given)) {
    if (name in fixed) continue;
    for (const other of options) if (other !== value) await enumerate(play, { ...fixed, [name]: other });
    fixed[name] = value;
  }
}
