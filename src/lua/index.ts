/**
 * Lua 5.1 with Redis's libraries, in WebAssembly. Every script starts from the same memory image, and can be
 * interrupted at any point.
 *
 * ```ts
 * import { LuaMachine } from '#lua';
 *
 * const typed = {
 *   err: Error, ok: String, double: Number, map: Object.fromEntries,
 *   set: Array.from, big_number: BigInt, verbatim_string: String,
 * };
 * const machine = new LuaMachine({ version: '7.0.15', versionNumber: 0x07000f, typed });
 * const host = {
 *   call: (args, result) => (result.string(args[1]), false),
 *   callFunction: (_, __, result) => void result.boolean(false),
 * };
 * const script = { source: Buffer.from("return redis.call('echo', ARGV[1])"), sha: 'echo', name: 'echo' };
 * machine.run(script, { keys: [], args: [Buffer.from('hello')] }, host, () => {});
 * ```
 *
 * Read next: `machine.ts`, `vm.ts` (one module instance), `image.ts` (isolation), `libraries`, and `build/patch.ts`,
 * which adds the time limit to the `wasmoon-lua5.1` module at build time.
 */
export { LuaError, type LuaErrorCode } from './errors.ts';
export type { LuaConverters, LuaDebugger, LuaHost, LuaInput, LuaResult, LuaSource, LuaTypes } from './host.ts';
export { LuaMachine, type LuaOptions } from './machine.ts';
export { LuaWriter } from './writer.ts';
