/**
 * Finds a piece of code in the compiled product by its shape. Refactoring renames things, moves
 * them to other files and formats them anew; a mutant has to stay attached. So white space,
 * comments and file names do not count, and every name of the product stands for any name, as long
 * as equal names stay equal. What counts is the order of keywords, operators, literals and the names
 * that JavaScript itself has.
 */
import { existsSync, readFileSync, readdirSync } from 'node:fs';

interface Token {
  readonly text: string;
  /** Characters from the begin of the source. */
  readonly index: number;
  /** Whether it names a member, as in `log.offset`. A local variable may have the same name. */
  readonly isMember: boolean;
  /** Whether it stands for any name. */
  readonly isName: boolean;
}

interface Module {
  /** From the root of the compiled output. */
  readonly file: string;
  readonly source: string;
  readonly tokens: readonly Token[];
  /** Where each text occurs in `tokens`. */
  readonly positions: ReadonlyMap<string, readonly number[]>;
}

/** What the product calls the names of a pattern, by `keyOf`. */
type Names = ReadonlyMap<string, string>;

export type Product = readonly Module[];

export interface SourceSpan {
  readonly module: Module;
  readonly from: number;
  readonly to: number;
  readonly names: Names;
}

const skipped = String.raw`\s+|\/\/.*|\/\*[^]*?\*\/`;
const literal = String.raw`'(?:\\.|[^'\\\n])*'|"(?:\\.|[^"\\\n])*"|${'`'}(?:\\.|[^${'`'}\\])*${'`'}`;
const operator = String.raw`[=!]==|[=!<>+*/-]=|=>|&&|\|\||\?\?|\?\.`;
const token = new RegExp(`${skipped}|(${literal}|#?[\\w$]+|${operator}|.)`, 'g');

const keywords =
  'async await break case catch class const continue default delete do else export extends false finally for from function get if import in instanceof let new null of return set static super switch this throw true try typeof void while yield';
const methods = [Array.prototype, Map.prototype, Promise.prototype, Object];
/** By `keyOf`. */
const fixedNames = new Set([
  ...keywords.split(' '),
  ...Object.getOwnPropertyNames(globalThis),
  ...methods.flatMap(Object.getOwnPropertyNames).map((name) => `.${name}`),
]);

export const compiledRoot = new URL('../../', import.meta.url);

/** All modules of the product: those of tests, benchmarks and examples have no mutants. */
export function readProduct(): Product {
  return readdirSync(compiledRoot, { recursive: true, encoding: 'utf8' })
    .filter(
      (file) => file.endsWith('.js') && !/^(?:test|testing|bench|bundle|examples)\b/.test(file),
    )
    .map((file) =>
      parseModule(file, unbundled(file) ?? readFileSync(new URL(file, compiledRoot), 'utf8')),
    );
}

/** The code of a module that scripts/bundle.mjs has moved into a bundle. Undefined for any other. */
export function unbundled(file: string): string | undefined {
  const kept = new URL(`test/modules/${file}.txt`, compiledRoot);
  return existsSync(kept) ? readFileSync(kept, 'utf8') : undefined;
}

export function parseModule(file: string, source: string): Module {
  const tokens = tokensOf(source);
  const positions = new Map<string, number[]>();
  for (const [position, { text }] of tokens.entries()) {
    const known = positions.get(text);
    if (known === undefined) positions.set(text, [position]);
    else known.push(position);
  }
  return { file, source, tokens, positions };
}

/** `within` names the function, class or constant that the place is in, if `find` is not unique. */
export function findPlaces(
  product: Product,
  find: string,
  within: string | undefined,
): readonly SourceSpan[] {
  const pattern = tokensOf(find);
  return product.flatMap((module) =>
    startsIn(module, pattern).flatMap((from) => {
      const names = matchAt(module, from, pattern);
      if (names === undefined || !isWithin(module, from, within)) return [];
      return [{ module, from, to: from + pattern.length, names }];
    }),
  );
}

/** The source of the module with `replacement` at the place, in the names of the product. */
export function replaceAt({ module, from, to, names }: SourceSpan, replacement: string): string {
  const { source, tokens } = module;
  const [first, last] = [tokens[from], tokens[to - 1]];
  if (first === undefined || last === undefined) throw new RangeError('the place is empty');
  const renamed = tokensOf(replacement).reduceRight(
    (text, one) =>
      text.slice(0, one.index) +
      (names.get(keyOf(one)) ?? one.text) +
      text.slice(one.index + one.text.length),
    replacement,
  );
  return source.slice(0, first.index) + renamed + source.slice(last.index + last.text.length);
}

/** Names in the replacement that the product has no longer, for instance since they were changed. */
export function unknownNames(
  product: Product,
  { names }: SourceSpan,
  replacement: string,
): string[] {
  const tokens = tokensOf(replacement);
  const declared = tokens.filter((_, i) => tokens[i - 1]?.text === 'const').map(keyOf);
  const isKnown = (one: Token) =>
    !one.isName ||
    names.has(keyOf(one)) ||
    declared.includes(keyOf(one)) ||
    product.some(({ positions }) => positions.has(one.text));
  return tokens.filter((one) => !isKnown(one)).map(({ text }) => text);
}

function tokensOf(source: string): Token[] {
  const tokens: Token[] = [];
  for (const { 1: text, index } of source.matchAll(token)) {
    if (text === undefined) continue;
    const before = tokens.at(-1)?.text;
    // The formatter adds a comma after the last argument when it breaks a line.
    if (before === ',' && /^[)\]}]$/.test(text)) tokens.pop();
    const isMember = before === '.' || before === '?.';
    const isName = /^[#A-Za-z_$]/.test(text) && !fixedNames.has(keyOf({ text, isMember }));
    tokens.push({ text, index, isMember, isName });
  }
  return tokens;
}

/** Only where the rarest of its fixed tokens occurs can a pattern begin. */
function startsIn({ positions }: Module, pattern: readonly Token[]): number[] {
  let rarest: readonly number[] | undefined;
  let distance = 0;
  for (const [i, { text, isName }] of pattern.entries()) {
    if (isName) continue;
    const found = positions.get(text);
    if (found === undefined) return [];
    if (found.length < (rarest?.length ?? Infinity)) [rarest, distance] = [found, i];
  }
  return rarest?.map((position) => position - distance) ?? [];
}

function matchAt(module: Module, from: number, pattern: readonly Token[]): Names | undefined {
  const names = new Map<string, string>();
  const taken = new Set<string>();
  for (const [i, wanted] of pattern.entries()) {
    const found = module.tokens[from + i];
    if (found === undefined || wanted.isName !== found.isName) return undefined;
    if (!wanted.isName) {
      if (found.text !== wanted.text) return undefined;
      continue;
    }
    const known = names.get(keyOf(wanted));
    if (known === undefined && taken.has(keyOf(found))) return undefined;
    if (known !== undefined && known !== found.text) return undefined;
    names.set(keyOf(wanted), found.text);
    taken.add(keyOf(found));
  }
  return names;
}

function isWithin({ tokens, positions }: Module, position: number, name: string | undefined) {
  if (name === undefined) return true;
  return (positions.get(name) ?? []).some(
    (begin) => begin - 1 <= position && position < endOfDeclaration(tokens, begin),
  );
}

/** Behind the body of a function or class, or the semicolon after a constant. */
function endOfDeclaration(tokens: readonly Token[], begin: number): number {
  let depth = 0;
  for (let end = begin; end < tokens.length; end += 1) {
    const text = tokens[end]?.text ?? '';
    if ('([{'.includes(text)) depth += 1;
    if (')]}'.includes(text)) depth -= 1;
    if (depth < 0 || (depth === 0 && (text === ';' || text === '}'))) return end + 1;
  }
  return tokens.length;
}

function keyOf({ text, isMember }: Pick<Token, 'text' | 'isMember'>): string {
  return isMember ? `.${text}` : text;
}
