import type { Rule } from './rules.js';
import type { SourceSpan, Product } from './source-search.js';
import { findPlaces, replaceAt, unknownNames } from './source-search.js';

/** A deliberate fault: a change of one place in the compiled product. */
export type Mutation = Changed &
  (
    | { readonly harmful: true; readonly rule: Rule }
    /** It changes nothing that matters, so no check may find it. */
    | { readonly harmful: false }
  );

interface Changed {
  readonly name: string;
  /** What the code does with it. */
  readonly fault: string;
  readonly change: Change;
}

/**
 * `find` is JavaScript whose shape occurs once in the product; its names need not be the current
 * ones (source-search.ts). Where other code has the same shape, `within` names the function, class
 * or constant around the place. `replacement` uses the names of `find`.
 */
export type Change = readonly [find: string, replacement: string, within?: string];

/** A fault that breaks `rule`. */
export function breaks(rule: Rule, name: string, fault: string, change: Change): Mutation {
  return { rule, name, fault, change, harmful: true };
}

/** A change that no check may find. */
export function changesNothing(name: string, fault: string, change: Change): Mutation {
  return { name, fault, change, harmful: false };
}

/** Throws unless the mutant fits exactly one place. */
export function findPlace(product: Product, { name, change }: Mutation): SourceSpan {
  const [find, replacement, within] = change;
  const [place, ...others] = findPlaces(product, find, within);
  const problem = (text: string) => new Error(`mutant ${name}: ${text}`);
  if (place === undefined) {
    const where = within === undefined ? 'the product' : `a declaration of ${within}`;
    throw problem(
      `found nothing like "${find}" in ${where}. If the code has only changed its shape or the ` +
        'declaration its name, correct the mutant; its fault stays the same',
    );
  }
  if (others.length > 0) {
    const files = [place, ...others].map(({ module }) => module.file).join(', ');
    throw problem(
      `${others.length + 1} places look like "${find}" (${files}). Name the function around the ` +
        'right one as the third element of the change, or add neighbouring code to the pattern',
    );
  }
  const unknown = unknownNames(product, place, replacement);
  if (unknown.length > 0) {
    throw problem(
      `its replacement uses ${unknown.join(', ')}, which the product no longer has: use the new names`,
    );
  }
  return place;
}

/** The source of the module at `place` with the fault in it. */
export function mutate(place: SourceSpan, { change: [, replacement] }: Mutation): string {
  return replaceAt(place, replacement);
}
