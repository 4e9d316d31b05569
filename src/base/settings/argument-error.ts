import { shareAcrossCopies } from './shared-class.ts';

/**
 * Thrown when you pass an invalid key, value or option. The message gives the argument's name, the value received and
 * the accepted values. The operation had no effect.
 */
export class ArgumentError extends TypeError {
  static {
    shareAcrossCopies(ArgumentError, 'ArgumentError');
  }

  readonly code = 'bad-argument';
}
