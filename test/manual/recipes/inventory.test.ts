import t from 'tap';
import { recipes, recipesIn, uses } from './inventory.js';

t.test('every program of the manual that calls open is classified', async (t) => {
  t.same(
    recipes.filter(({ use }) => use === undefined).map(({ name }) => name),
    [],
    'mark it with `test: run`, or add it to `uses` in test/manual/recipes/inventory.ts',
  );
  t.same(
    Object.keys(uses).filter((name) => !recipes.some((recipe) => recipe.name === name)),
    [],
    'every entry has its program',
  );
});

t.test('a new program is found', async (t) => {
  const block = (code: string): string => `\`\`\`js\n${code}\n\`\`\`\n`;
  const markdown = [
    `# One\n<!-- test: run -->\n${block('await open();')}<!-- test: output -->\n${block('1')}`,
    `# Two\n${block('// a.mjs\n(await import("x")).open();')}${block('Machine.open(log);')}`,
  ].join('');
  t.strictSame(
    recipesIn('new.md', markdown).map(({ name, use }) => [name, use]),
    [
      ['new.md: One', { kind: 'script', output: '1\n' }],
      ['new.md: a.mjs', undefined],
    ],
  );
});
