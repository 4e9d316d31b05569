// Makes every loop of a WebAssembly module count its iterations, so that no code can run for long without a call to the
// host: docs/adr/0100-time-limit-of-scripts.md. packages/server/lua/fuel.c has the counter and the two functions.
// The format: https://webassembly.github.io/spec/core/binary/

const sections = { type: 1, function: 3, global: 6, export: 7, code: 10, data: 11 };
const op = {
  ...{ loop: 0x03, if: 0x04, end: 0x0b, call: 0x10, get: 0x20, set: 0x21, load: 0x28, store: 0x36 },
  ...{ const: 0x41, eqz: 0x45, sub: 0x6b },
};
/** The prefix of `memory.copy` and `memory.fill`, and their numbers. */
const bulk = { prefix: 0xfc, copy: 10, fill: 11 };
const noResult = 0x40;
const i32 = 0x7f;
/** A function takes one unit of fuel for this number of iterations. It counts them in a local variable, which is faster. */
const iterationsOfUnit = 16;

/** Returns the module with the added instructions. It must export `fuel`, `refuel` and `spend_bytes`. */
export function withFuel(module) {
  const input = new Reader(module);
  const parts = [input.take(8)];
  let parameters;
  let types;
  let globals;
  let exported;
  while (!input.isOver) {
    const id = input.byte();
    let content = input.take(input.number());
    if (id === sections.type) parameters = new Reader(content).list(readType);
    if (id === sections.function) types = new Reader(content).list((one) => one.number());
    if (id === sections.global) globals = new Reader(content).list(readGlobal);
    if (id === sections.export) exported = Object.fromEntries(new Reader(content).list(readExport));
    if (id === sections.code) {
      const added = instructions(globals[exported.fuel], exported.refuel, exported.spend_bytes);
      const bodies = new Reader(content).list((code, at) =>
        sized(rewrite(code.take(code.number()), parameters[types[at]], added)),
      );
      content = Buffer.concat([Buffer.from(leb(bodies.length)), ...bodies]);
    }
    parts.push(Buffer.of(id), sized(content));
  }
  return Buffer.concat(parts);
}

/** The address of the variables of a module. The linker puts them into the second segment of data, behind the constants. */
export function variablesOf(module) {
  const input = new Reader(module);
  input.take(8);
  while (input.byte() !== sections.data) input.take(input.number());
  const addresses = new Reader(input.take(input.number())).list((segment) => {
    segment.take(2);
    const address = segment.number();
    segment.byte();
    segment.take(segment.number());
    return address;
  });
  if (addresses.length !== 2) throw new Error(`the module has ${addresses.length} segments of data instead of 2`);
  return addresses[1];
}

function instructions(address, refuel, spendBytes) {
  const place = [2, ...leb(address)];
  const read = [op.const, 0, op.load, ...place];
  return {
    // if (!left) { if (!fuel) refuel(); fuel--; left = iterationsOfUnit; } left--;
    inLoop: (left) =>
      Buffer.of(
        ...[op.get, ...left, op.eqz, op.if, noResult],
        ...[...read, op.eqz, op.if, noResult, op.call, ...leb(refuel), op.end],
        ...[op.const, 0, ...read, op.const, 1, op.sub, op.store, ...place],
        ...[op.const, iterationsOfUnit, op.set, ...left, op.end],
        ...[op.get, ...left, op.const, 1, op.sub, op.set, ...left],
      ),
    // The number of bytes is on top of the stack, and the function returns it.
    beforeBulk: Buffer.of(op.call, ...leb(spendBytes)),
  };
}

function rewrite(body, parameters, { inLoop, beforeBulk }) {
  const input = new Reader(body);
  // Groups of local variables: a count and a type. The new one is the last.
  const locals = input.list(() => [input.number(), input.byte()]);
  const left = leb(locals.reduce((sum, [count]) => sum + count, parameters));
  const parts = [
    Buffer.of(...leb(locals.length + 1), ...locals.flatMap(([count, type]) => [...leb(count), type]), 1, i32),
  ];
  while (!input.isOver) {
    const start = input.at;
    const code = input.byte();
    if (code === bulk.prefix) {
      const which = input.number();
      if (which !== bulk.copy && which !== bulk.fill) throw new Error(`unknown instruction 0xfc ${which}`);
      input.skip(which === bulk.copy ? 2 : 1);
      parts.push(beforeBulk);
    } else skipOperands(code, input);
    parts.push(body.subarray(start, input.at));
    if (code === op.loop) parts.push(inLoop(left));
  }
  return Buffer.concat(parts);
}

function skipOperands(code, input) {
  const within = (first, last) => code >= first && code <= last;
  // br_table
  if (code === 0x0e) input.skip(input.number() + 1);
  // f32.const and f64.const
  else if (within(0x43, 0x44)) input.take(code === 0x43 ? 4 : 8);
  // call_indirect, loads and stores
  else if (code === 0x11 || within(0x28, 0x3e)) input.skip(2);
  // Blocks, branches, call, variables, the size of the memory, and integer constants
  else if (within(0x02, 0x04) || within(0x0c, 0x10) ? code !== 0x0f : within(0x20, 0x24) || within(0x3f, 0x42))
    input.skip(1);
  else if (![0x00, 0x01, 0x05, 0x0b, 0x0f, 0x1a, 0x1b].includes(code) && !within(0x45, 0xc4))
    throw new Error(`unknown instruction 0x${code.toString(16)}`);
}

/** The number of parameters of a function type. */
function readType(input) {
  input.byte();
  const { length } = input.take(input.number());
  input.take(input.number());
  return length;
}

/** The value of a global. All are positive constants of 32 bits. */
function readGlobal(input) {
  input.take(3);
  const value = input.number();
  input.byte();
  return value;
}

function readExport(input) {
  const name = input.take(input.number()).toString();
  input.byte();
  return [name, input.number()];
}

function sized(bytes) {
  return Buffer.concat([Buffer.from(leb(bytes.length)), bytes]);
}

/** An unsigned number in LEB128. */
function leb(number) {
  return number < 128 ? [number] : [128 | (number & 127), ...leb(number >>> 7)];
}

class Reader {
  at = 0;

  constructor(bytes) {
    this.bytes = bytes;
  }

  get isOver() {
    return this.at >= this.bytes.length;
  }

  byte() {
    return this.bytes[this.at++];
  }

  take(count) {
    this.at += count;
    return this.bytes.subarray(this.at - count, this.at);
  }

  number() {
    const byte = this.byte();
    return byte < 128 ? byte : byte - 128 + 128 * this.number();
  }

  skip(numbers) {
    for (let left = numbers; left > 0; left--) this.number();
  }

  list(read) {
    return Array.from({ length: this.number() }, (_, at) => read(this, at));
  }
}
