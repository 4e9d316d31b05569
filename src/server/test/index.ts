/** The parts of the server that the engine's tests need. */
export { stampOfStep } from '../api/grpc/step-stamp.ts';
export { InputGuard } from '../config/security/input-guard.ts';
export { EngineRestore } from '../node/engine/engine-restore.ts';
export { LocalRelay } from '../node/solo/local-relay.ts';
export { openSoloApis } from '../node/solo/protocols.ts';
export { SoloCache } from '../node/solo/solo-cache.ts';
export { AbandonedWrites } from '../serving/abandoned-writes.ts';
