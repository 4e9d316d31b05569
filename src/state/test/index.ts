/** Helpers for the tests of other packages. */
export { cut, del, Machine, set } from './state-machine.ts';
