import t from 'tap';
import { plugAndPlayFlags, withoutPreloads } from '../../embed/thread/loader-flags.js';

t.test("a node's thread inherits Yarn's loaders, and no other flag", async (t) => {
  const yarn = ['-r', './.pnp.cjs', '--loader=file:///app/.pnp.loader.mjs'];
  const others = ['--inspect', '--require', 'tracing.cjs', '--loader=tsx', '--title', '.pnp.cjs'];
  t.strictSame(plugAndPlayFlags([...others, ...yarn, '--require']), [
    '-r',
    './.pnp.cjs',
    '--loader',
    'file:///app/.pnp.loader.mjs',
  ]);
  t.strictSame(plugAndPlayFlags(others), []);
});

t.test("only preloads other than Yarn's are removed from NODE_OPTIONS", async (t) => {
  const kept = '--require "/my app/.pnp.cjs" --no-warnings';
  t.equal(withoutPreloads(`-r a.cjs --import="./b c.mjs" ${kept} --import d`).trim(), kept);
});
