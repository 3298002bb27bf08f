/** Partial matchers accept any array for `[]` and any object for `{}`, so such a pattern checks nothing. */
import type { AnyNode, CallExpression } from 'acorn';
import { parse } from 'acorn';
import { simple } from 'acorn-walk';
import t from 'tap';
import { filesBelow, readText } from './repository.js';

const partialMatcher = /^(match|matchStrict|has|hasStrict|resolveMatch|rejects|throws)$/;

function containsEmpty(node: AnyNode | null | undefined): boolean {
  switch (node?.type) {
    case 'ArrayExpression':
      return node.elements.length === 0 || node.elements.some(containsEmpty);
    case 'ObjectExpression':
      return node.properties.length === 0 || node.properties.some(containsEmpty);
    case 'Property':
      return containsEmpty(node.value);
    case 'ConditionalExpression':
      return containsEmpty(node.consequent) || containsEmpty(node.alternate);
    case 'LogicalExpression':
      return containsEmpty(node.right);
    case 'CallExpression':
      return node.arguments.some(
        (each) => each.type === 'ArrowFunctionExpression' && containsEmpty(each.body),
      );
    default:
      return false;
  }
}

function hasEmptyPattern({ callee, arguments: [, pattern] }: CallExpression): boolean {
  return (
    callee.type === 'MemberExpression' &&
    callee.property.type === 'Identifier' &&
    partialMatcher.test(callee.property.name) &&
    containsEmpty(pattern)
  );
}

function emptyPatternsIn(code: string): string[] {
  const found: string[] = [];
  if (!/\[\]|\{\}/.test(code)) return found;
  simple(parse(code, { ecmaVersion: 'latest', sourceType: 'module' }), {
    CallExpression(call) {
      if (hasEmptyPattern(call)) found.push(code.slice(call.start, call.end));
    },
  });
  return found;
}

t.test('empty patterns are found at any depth', async (t) => {
  for (const code of [
    't.match(x, [])',
    't.has(x, { a: [{ b: {} }] })',
    't.rejects(x, { a: y ? [1] : [] })',
    't.match(x, ids.map(() => ({ a: [] })))',
  ]) {
    t.same(emptyPatternsIn(code), [code]);
  }
  t.same(emptyPatternsIn('t.same(x, []); t.match(f([]), { a: { length: 0 }, b: g({}) })'), []);
});

t.test('no test has an empty pattern', async (t) => {
  const found = filesBelow('dist/test', '.js').flatMap((file) =>
    emptyPatternsIn(readText(file)).map((call) => `${file}: ${call}`),
  );
  t.same(found, [], 'compare with t.same or t.matchOnly instead');
});
