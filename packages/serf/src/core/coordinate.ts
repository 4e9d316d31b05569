import type { Random } from '@dcache/base';
import type { Coordinate } from './message.js';

// The tuning parameters are Serf's defaults. Distances and heights are in seconds.
const dimensions = 8;
const maxError = 1.5;
const minHeight = 1e-5;
/** The maximum influence of one sample on the error estimate and on the position (Vivaldi's c_e and c_c). */
const errorWeight = 0.25;
const forceWeight = 0.25;
/** The number of recent samples that the adjustment term averages. */
const adjustmentWindow = 20;
const samplesPerMember = 3;
/** Scales the pull towards the origin, which is (distance / gravityRho)². */
const gravityRho = 150;
const epsilon = 1e-6;
/** A longer round trip is treated as an error and not as a distance. */
const maxRttSeconds = 10;
/** Maximum number of members whose latest samples are kept. */
const maxSampledMembers = 65_536;

const origin: Coordinate = {
  vec: new Array<number>(dimensions).fill(0),
  error: maxError,
  adjustment: 0,
  height: minHeight,
};

/**
 * The network coordinate of this member. The distance between two coordinates estimates the round-trip time (Dabek,
 * Cox, Kaashoek, Morris: Vivaldi, 2004; adjustment term from Lee et al. 2006; gravity from Ledlie et al. 2007, as in
 * Serf). Each probe updates the coordinate.
 *
 * Besides its position (`vec`), a coordinate has a `height`, which models the latency of the member's own access link,
 * and an `error`, which estimates how unreliable the coordinate is.
 */
export class CoordinateClient {
  readonly #random: Random;
  readonly #samples = new Map<string, number[]>();
  readonly #adjustments = new Array<number>(adjustmentWindow).fill(0);
  #adjustmentIndex = 0;
  #coordinate: Coordinate = origin;

  constructor(random: Random) {
    this.#random = random;
  }

  get own(): Coordinate {
    return this.#coordinate;
  }

  /** Adjusts this member's coordinate with a round-trip sample. Ignores an invalid sample and returns false. */
  update(name: string, other: Coordinate, rttSeconds: number): boolean {
    if (!isValidCoordinate(other) || !(rttSeconds >= 0 && rttSeconds <= maxRttSeconds)) return false;
    const rtt = Math.max(epsilon, this.#recordSample(name, rttSeconds));
    let coordinate = this.#applyVivaldiStep(this.#coordinate, other, rtt);
    coordinate = this.#updateAdjustment(coordinate, other, rtt);
    coordinate = this.#applyGravity(coordinate);
    this.#coordinate = isValidCoordinate(coordinate) ? coordinate : origin;
    return true;
  }

  /** Removes the samples of a member. */
  forget(name: string): void {
    this.#samples.delete(name);
  }

  /** Records a sample and returns the median of the member's recent samples, which filters out spikes. */
  #recordSample(name: string, rtt: number): number {
    let samples = this.#samples.get(name);
    if (samples === undefined) {
      if (this.#samples.size >= maxSampledMembers) return rtt;
      samples = [];
      this.#samples.set(name, samples);
    }
    samples.push(rtt);
    if (samples.length > samplesPerMember) samples.shift();
    return samples.toSorted((a, b) => a - b)[samples.length >> 1]!;
  }

  /**
   * The Vivaldi step: reduces the gap between the estimate and `rtt`. The less certain `coordinate` is, the more it
   * moves.
   */
  #applyVivaldiStep(coordinate: Coordinate, other: Coordinate, rtt: number): Coordinate {
    const estimate = estimateRttSeconds(coordinate, other);
    const relativeError = Math.abs(estimate - rtt) / rtt;
    const totalError = Math.max(coordinate.error + other.error, epsilon);
    const weight = coordinate.error / totalError;
    const error = Math.min(
      maxError,
      errorWeight * weight * relativeError + coordinate.error * (1 - errorWeight * weight),
    );
    return this.#applyForce({ ...coordinate, error }, other, forceWeight * weight * (rtt - estimate));
  }

  /** Moves `coordinate` by `force` seconds away from `other`. */
  #applyForce(coordinate: Coordinate, other: Coordinate, force: number): Coordinate {
    const { unit, magnitude } = this.#direction(coordinate.vec, other.vec);
    const vec = coordinate.vec.map((component, i) => component + unit[i]! * force);
    const height =
      magnitude > epsilon
        ? Math.max(minHeight, ((coordinate.height + other.height) * force) / magnitude + coordinate.height)
        : coordinate.height;
    return { ...coordinate, vec, height };
  }

  /** Returns the unit vector and length of `from - to`. If the points coincide, the direction is random. */
  #direction(from: readonly number[], to: readonly number[]): { unit: number[]; magnitude: number } {
    const difference = from.map((component, i) => component - to[i]!);
    const magnitude = magnitudeOf(difference);
    if (magnitude > epsilon) return { unit: difference.map((component) => component / magnitude), magnitude };
    const randomVector = difference.map(() => this.#random.next() - 0.5);
    const randomMagnitude = magnitudeOf(randomVector);
    if (randomMagnitude > epsilon)
      return { unit: randomVector.map((component) => component / randomMagnitude), magnitude: 0 };
    return { unit: difference.map((_, i) => (i === 0 ? 1 : 0)), magnitude: 0 };
  }

  /** Updates the adjustment term, which compensates for the average error of recent distance estimates. */
  #updateAdjustment(coordinate: Coordinate, other: Coordinate, rtt: number): Coordinate {
    this.#adjustments[this.#adjustmentIndex] = rtt - rawDistance(coordinate, other);
    this.#adjustmentIndex = (this.#adjustmentIndex + 1) % adjustmentWindow;
    const sum = this.#adjustments.reduce((total, sample) => total + sample, 0);
    // Use half the average, because an estimate adds the adjustments of both members.
    return { ...coordinate, adjustment: sum / (2 * adjustmentWindow) };
  }

  /** Moves the coordinate slightly towards the origin, so that the whole pool does not drift away. */
  #applyGravity(coordinate: Coordinate): Coordinate {
    const distance = estimateRttSeconds(origin, coordinate);
    return this.#applyForce(coordinate, origin, -1 * (distance / gravityRho) ** 2);
  }
}

/** Estimated round-trip time between two members, in seconds. */
export function estimateRttSeconds(a: Coordinate, b: Coordinate): number {
  const raw = rawDistance(a, b);
  const adjusted = raw + a.adjustment + b.adjustment;
  return adjusted > 0 ? adjusted : raw;
}

function isValidCoordinate(coordinate: Coordinate): boolean {
  const { vec, error, adjustment, height } = coordinate;
  return (
    vec.length === dimensions &&
    vec.every(Number.isFinite) &&
    Number.isFinite(error) &&
    Number.isFinite(adjustment) &&
    Number.isFinite(height)
  );
}

function rawDistance(a: Coordinate, b: Coordinate): number {
  return magnitudeOf(a.vec.map((component, i) => component - b.vec[i]!)) + a.height + b.height;
}

function magnitudeOf(vec: readonly number[]): number {
  let sum = 0;
  for (const component of vec) sum += component * component;
  return Math.sqrt(sum);
}
