import { createHash } from 'node:crypto';
import { encodeName, encodeUnsigned, encodeVector, header, i32, Section, withLengthPrefix } from '../encoding.ts';
import { layout } from '../layout.ts';
import { edits, fastPaths, hostImports } from './edits.ts';
import { type Code, code, op, Reader } from './instructions.ts';

/** The SHA-256 of `liblua5.1.wasm` in wasmoon-lua5.1 1.18.10. */
const digest = 'cba969b97e8a319eba8996b5df488aed5cdd22a56f2de53b42598e474014e610';
/**
 * Loop iterations per unit of fuel, which is the work budget between checks of the time limit. Each function counts
 * iterations in a local variable, which is faster than memory.
 */
const iterationsPerUnit = 16;
/** The index of the global that holds the C stack pointer. */
const stackPointer = 0;
/** Headroom for leaf functions, which use the stack without moving the stack pointer. */
const stackReserveBytes = 65_536;

/**
 * Builds the code that runs in each loop iteration. `left` is the index of the counter's local variable. In C: `if
 * (!left) { if (!fuel) fuel = refuel(); fuel--; left = iterationsPerUnit; } left--;`
 */
function countIteration(left: number): Code {
  const fuel = code.loadI32(layout.fuel);
  const minusOne = [...code.i32(1), op.i32Sub];
  return [
    ...code.when(
      [...code.get(left), op.i32Eqz],
      [
        ...code.when([...fuel, op.i32Eqz], code.storeI32(layout.fuel, code.call(hostImports.refuel))),
        ...code.storeI32(layout.fuel, [...fuel, ...minusOne]),
        ...code.i32(iterationsPerUnit),
        ...code.set(left),
      ],
    ),
    ...code.get(left),
    ...minusOne,
    ...code.set(left),
  ];
}

/** Traps on stack overflow, which would otherwise silently overwrite the global variables. */
const guardStack = code.when(
  [...code.getGlobal(stackPointer), ...code.i32(layout.variablesEnd + stackReserveBytes), op.i32LtS],
  [op.unreachable],
);

/**
 * Patches the `wasmoon-lua5.1` module, and throws for any other module:
 * - Every loop spends fuel, so that no code runs for long without calling the host.
 * - A stack overflow traps.
 * - The changes in `edits.ts` are applied.
 */
export function patch(module: Uint8Array): Uint8Array {
  if (createHash('sha256').update(module).digest('hex') !== digest)
    throw new Error('the WebAssembly module does not match wasmoon-lua5.1 1.18.10; run npm ci');
  const input = new Reader(module.subarray(header.length));
  let output = [...header];
  // The parameter count of each function type, and the type of each function that the module defines.
  let parameterCounts: readonly number[] = [];
  let typeIndexes: readonly number[] = [];
  // Imports take the first function indexes, so the defined functions are numbered after them.
  let importCount = 0;
  while (!input.isAtEnd) {
    const id = input.byte();
    const bytes = input.sized();
    const section = new Reader(bytes);
    // Stays undefined for a section that is copied unchanged.
    let patchedItems: readonly Code[] | undefined;
    if (id === Section.type) parameterCounts = section.vector(() => readParameterCount(section));
    if (id === Section.function) typeIndexes = section.vector(() => section.number());
    if (id === Section.import) {
      patchedItems = section.vector((at) => patchImport(section, at));
      importCount = patchedItems.length;
    }
    if (id === Section.code)
      patchedItems = section.vector((at) =>
        withLengthPrefix(patchBody(section.sized(), importCount + at, parameterCounts[typeIndexes[at]!]!)),
      );
    output = output.concat(id, withLengthPrefix(patchedItems ? encodeVector(patchedItems) : [...bytes]));
  }
  return Uint8Array.from(output);
}

function readParameterCount(section: Reader): number {
  section.byte(); // Skip the function type tag.
  const parameters = section.sized();
  section.sized(); // Skip the result types.
  return parameters.length;
}

/** Moves an import to the `host` module, renaming it if it is in `hostImports`. All imports are functions. */
function patchImport(section: Reader, index: number): Code {
  section.sized(); // Skip the original module name.
  const field = section.sized();
  const hostName = Object.entries(hostImports).find(([, at]) => at === index)?.[0];
  return [
    ...encodeName('host'),
    ...encodeName(hostName ?? Buffer.from(field).toString()),
    // Copy the import's kind and type index.
    section.byte(),
    ...encodeUnsigned(section.number()),
  ];
}

/** Returns the patched body of function `index`, which takes `parameterCount` arguments. */
function patchBody(body: Uint8Array, index: number, parameterCount: number): Code {
  const input = new Reader(body);
  // Locals are declared in groups, each with a count and a type. The iteration counter is appended as the last local.
  const locals = input.vector(() => [input.number(), input.byte()] as const);
  const loopPrologue = countIteration(locals.reduce((sum, [count]) => sum + count, parameterCount));
  const output = encodeVector([...locals.map(([count, type]) => [...encodeUnsigned(count), type]), [1, i32]]);
  const fastPath = fastPaths.get(index);
  if (fastPath !== undefined) {
    // In C: `if (fastPath(arguments)) return 1;`
    const args = Array.from({ length: parameterCount }, (_, at) => code.get(at)).flat();
    output.push(...code.when([...args, ...code.call(fastPath)], [...code.i32(1), op.return]));
  }
  const functionEdits = edits.filter((edit) => edit.function === index).map((edit) => ({ ...edit, matchCount: 0 }));
  const setStackPointer = code.setGlobal(stackPointer);
  while (!input.isAtEnd) {
    const instruction = input.instruction();
    const matches = (other: Code): boolean => other.every((byte, at) => instruction[at] === byte);
    const edit = functionEdits.find((candidate) => matches(candidate.instruction));
    if (edit) edit.matchCount++;
    const shouldReplace = edit !== undefined && (edit.matchCount === 1 || !edit.isFirstOnly);
    output.push(...(shouldReplace ? edit.replacement : instruction));
    if (instruction[0] === op.loop) output.push(...loopPrologue);
    if (matches(setStackPointer)) output.push(...guardStack);
  }
  for (const { instruction, count, matchCount } of functionEdits)
    if (matchCount !== count)
      throw new Error(`function ${index} has [${instruction}] ${matchCount} times instead of ${count}`);
  return output;
}
