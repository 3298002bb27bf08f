// Finds the tests of a file that no seed affects, so that a run with a new seed does not repeat them.
import { readFileSync } from 'node:fs';
import { parse } from 'acorn';
import { full } from 'acorn-walk';

/** @typedef {import('acorn').AnyNode} AnyNode */

/**
 * All identifiers below a node, whatever their scope. Finding too many only repeats a test needlessly.
 *
 * @param {AnyNode} node
 */
function namesIn(node) {
  /** @type {string[]} */
  const names = [];
  full(node, (each) => {
    if (each.type === 'Identifier') names.push(each.name);
  });
  return names;
}

/** @param {AnyNode} statement */
function declaredBy(statement) {
  if (statement.type === 'VariableDeclaration')
    return statement.declarations.flatMap(({ id }) => namesIn(id));
  return statement.id ? [statement.id.name] : [];
}

/**
 * The title, if the statement is `t.test('title', …)`.
 *
 * @param {AnyNode} statement
 */
function titleOf({ expression }) {
  const isTest =
    expression?.type === 'CallExpression' && expression.callee.property?.name === 'test';
  return isTest ? expression.arguments[0]?.value : undefined;
}

/**
 * The titles of the top-level tests that use nothing from support/seeds.js, directly or through other declarations.
 *
 * @param {string} code
 * @returns {string[]}
 */
export function unseededTitles(code) {
  const { body } = parse(code, { ecmaVersion: 'latest', sourceType: 'module' });
  const seeded = new Set(
    body
      .filter(({ source }) => source?.value.endsWith('/support/seeds.js'))
      .flatMap(({ specifiers }) => specifiers.map(({ local }) => local.name)),
  );
  /** @param {AnyNode} statement */
  const isSeeded = (statement) => namesIn(statement).some((name) => seeded.has(name));
  for (let known = 0; known < seeded.size;) {
    known = seeded.size;
    for (const name of body.filter(isSeeded).flatMap(declaredBy)) seeded.add(name);
  }
  return body.filter((each) => !isSeeded(each)).flatMap((each) => titleOf(each) ?? []);
}

/**
 * Wraps `t.test` so that it ignores the unseeded tests of `file`.
 *
 * @param {string} file
 * @param {import('tap').Test['test']} test
 */
export function onlySeeded(file, test) {
  const ignored = new Set(unseededTitles(readFileSync(file, 'utf8')));
  return (title, ...rest) => (ignored.has(title) ? Promise.resolve(null) : test(title, ...rest));
}
