// Writes the type declarations of the root package. They contain only the declarations that the entry points need, so
// that users do not need type packages for the rest.
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join, relative, sep } from 'node:path';

const allClause = /^export\s+\*\s+from\s+['"]([^'"]+)['"];?$/;
const fromClause = /^(import|export)(\s+type)?\s+\{([^}]*)\}\s+from\s+['"]([^'"]+)['"];?$/s;

/** Replaces comments and strings with spaces, so that positions stay the same. */
function bare(text) {
  return text.replace(/\/\*[\s\S]*?\*\/|\/\/.*|'[^'\n]*'|"[^"\n]*"/g, (part) => part.replace(/[^\n]/g, ' '));
}

/**
 * Splits a declaration file into statements, each with the comment before it. A statement ends at the end of a line
 * where no brace is open.
 */
function statementsOf(text) {
  const statements = [];
  const lines = text.replace(/\/\/# sourceMappingURL=.*/, '').split('\n');
  let from = 0;
  let open = 0;
  const code = bare(lines.join('\n')).split('\n');
  code.forEach((line, at) => {
    open += (line.match(/[{(]/g) ?? []).length - (line.match(/[})]/g) ?? []).length;
    const next = code.slice(at + 1).find((one) => one.trim() !== '') ?? '';
    // The next line is another member of the union.
    if (open > 0 || !/[;}]\s*$/.test(line) || /^\s*[|&]/.test(next)) return;
    statements.push(lines.slice(from, at + 1).join('\n'));
    from = at + 1;
  });
  return statements;
}

/** Parses `A, type B as C`. */
function namesIn(list) {
  return list
    .split(',')
    .map((part) => /^(type\s+)?(\w+)(?:\s+as\s+(\w+))?$/.exec(part.trim()))
    .filter(Boolean)
    .map(([, type, name, as]) => ({ isType: type !== undefined, name, as: as ?? name }));
}

/** The declarations, imports and re-exports of a declaration file. */
class Module {
  constructor(file) {
    this.file = file;
    /** Declarations in this file: name -> statement. */
    this.declared = new Map();
    /** Imported names: name -> where it comes from. */
    this.known = new Map();
    this.passedOn = new Map();
    /** Modules of which everything is exported. */
    this.whole = [];
    this.wanted = new Set();
    /** Statements that are always included: module augmentations and default exports. */
    this.always = [];
    for (const statement of statementsOf(readFileSync(file, 'utf8'))) {
      const code = statement.replace(/\/\*[\s\S]*?\*\//g, '').trim();
      const whole = allClause.exec(code);
      if (whole) {
        this.whole.push(whole[1]);
        continue;
      }
      const clause = fromClause.exec(code);
      if (clause) {
        const [, keyword, type, list, specifier] = clause;
        for (const { isType, name, as } of namesIn(list))
          (keyword === 'import' ? this.known : this.passedOn).set(as, {
            specifier,
            name,
            isType: isType || type !== undefined,
          });
        continue;
      }
      if (code === 'export {};' || code === '') continue;
      if (/^(declare module|declare global|export default|export \{)/.test(code)) {
        this.always.push(statement);
        continue;
      }
      const name =
        /^(?:export )?(?:declare )?(?:abstract )?(?:const|let|function|class|interface|type|enum) (\w+)/.exec(
          code,
        )?.[1];
      if (name === undefined) throw new Error(`${file}: cannot parse this statement: ${code.slice(0, 200)}`);
      this.declared.set(name, [...(this.declared.get(name) ?? []), statement]);
    }
  }
}

/**
 * Writes the declarations that `entries` (name -> declaration file) export, and all that those depend on, to `target`.
 * `packages` contains the index of each workspace package. Returns the external packages that the declarations import,
 * and the paths of the entries.
 */
export function bundleTypes({ root, packages, entries, target }) {
  const modules = new Map();
  const outside = new Set();
  const load = (file) => {
    if (!modules.has(file)) {
      const module = new Module(file);
      modules.set(file, module);
      for (const specifier of module.whole)
        for (const name of load(fileOf(file, specifier)).passedOn.keys())
          module.passedOn.set(name, { specifier, name, isType: false });
    }
    return modules.get(file);
  };
  const fileOf = (from, specifier) =>
    specifier.startsWith('.') ? join(dirname(from), specifier.replace(/\.js$/, '.d.ts')) : packages[specifier];

  /** Finds the module that declares what `file` calls `name`, and its name there. Undefined for external packages. */
  function origin(file, name) {
    const module = load(file);
    const passed = module.passedOn.get(name) ?? (module.declared.has(name) ? undefined : module.known.get(name));
    if (passed === undefined) return { module, name };
    const next = fileOf(file, passed.specifier);
    if (next !== undefined) return origin(next, passed.name);
    outside.add(passed.specifier);
    return undefined;
  }

  function want(file, name) {
    const found = origin(file, name);
    if (found === undefined || found.module.wanted.has(found.name)) return;
    const { module } = found;
    const statements = module.declared.get(found.name);
    if (statements === undefined) throw new Error(`${module.file} does not declare ${found.name}`);
    module.wanted.add(found.name);
    for (const word of new Set(bare(statements.join('\n')).match(/\w+/g)))
      if (word !== found.name && (module.declared.has(word) || module.known.has(word))) want(module.file, word);
  }

  for (const file of Object.values(entries)) for (const name of load(file).passedOn.keys()) want(file, name);
  for (const file of Object.values(entries)) for (const name of load(file).declared.keys()) want(file, name);
  for (const file of Object.values(entries))
    for (const word of bare(load(file).always.join('\n')).match(/\w+/g) ?? [])
      if (load(file).known.has(word)) want(file, word);

  const placeOf = (file) => join(target, relative(join(root, 'packages'), file).replace(`${sep}dist${sep}`, sep));
  const isEntry = new Set(Object.values(entries));
  for (const module of [...modules.values()]) {
    if (module.wanted.size === 0 && !isEntry.has(module.file)) continue;
    const kept = [...[...module.wanted].flatMap((name) => module.declared.get(name)), ...module.always];
    const words = new Set(bare(kept.join('\n')).match(/\w+/g));
    const clauses = [...module.known].filter(([as]) => words.has(as)).map((one) => clause('import', module, one));
    if (isEntry.has(module.file)) clauses.push(...[...module.passedOn].map((one) => clause('export', module, one)));
    write(placeOf(module.file), [...clauses, ...kept, 'export {};', ''].join('\n'));
  }
  return {
    outside: [...outside].filter((name) => !name.startsWith('node:')).sort(),
    places: Object.fromEntries(Object.entries(entries).map(([name, file]) => [name, placeOf(file)])),
  };

  function clause(keyword, module, [as, { specifier, name, isType }]) {
    const found = origin(module.file, as);
    const from = found ? specifierTo(placeOf(module.file), placeOf(found.module.file)) : specifier;
    const original = found?.name ?? name;
    return `${keyword}${isType ? ' type' : ''} { ${original === as ? as : `${original} as ${as}`} } from '${from}';`;
  }
}

function specifierTo(from, to) {
  const path = relative(dirname(from), to)
    .replaceAll(sep, '/')
    .replace(/\.d\.ts$/, '.js');
  return path.startsWith('.') ? path : `./${path}`;
}

function write(path, text) {
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, text);
  writeFileSync(path.replace(/\.ts$/, '.cts'), text.replace(/(from '\.[^']*)\.js'/g, "$1.cjs'"));
}
