import t from 'tap';
import { plugAndPlayFlags } from '../../embed/thread/loader-flags.js';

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
