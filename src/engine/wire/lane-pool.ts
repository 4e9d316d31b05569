import type { Lane } from './lane.ts';

/** Maximum number of idle connections per pool. */
const maxIdle = 16;

/** A pool of lanes (connections to the engine) for work that needs exclusive use of a connection. */
export class LanePool {
  readonly #openLane: () => Lane;
  readonly #idle: Lane[] = [];

  constructor(openLane: () => Lane) {
    this.#openLane = openLane;
  }

  /**
   * Runs `run` with exclusive use of a connection. Closes the connection on failure, because its state is then unknown.
   */
  async use<Result>(run: (lane: Lane) => Promise<Result>): Promise<Result> {
    const lane = this.#idle.pop() ?? this.#openLane();
    try {
      const result = await run(lane);
      if (this.#idle.length < maxIdle) this.#idle.push(lane);
      else lane.close();
      return result;
    } catch (error) {
      lane.close();
      throw error;
    }
  }
}
