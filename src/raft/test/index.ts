/** A disk and a network in memory, for the tests and simulations of other packages. */
export { MemoryNetwork } from './memory-network.ts';
export { SimulatedDisk } from './simulated-disk.ts';
