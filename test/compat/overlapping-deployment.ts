/** A deployment starts this release while the previous one, which cannot share, still has the data directory. */
import type { Test } from 'tap';
import { quiet } from '../../common/logger.js';
import { open } from '../../index.js';
import { temporaryDirectory } from '../support/temporary.js';
import { text, textOf } from '../streams/simulated-streams.js';
import type { Release } from './releases.js';

export async function waitsForPrevious(t: Test, { library }: Release): Promise<void> {
  const directory = await temporaryDirectory(t);
  const options = { directory, logger: quiet, handleSignals: false };
  const old = await library.open(options);
  await old.streams.create('a', { ...text, content: 'old' });
  // Within one thread, the releases would share the instance.
  Reflect.get(globalThis, Symbol.for('@loglog/loglog instances')).instances.clear();
  const opening = open(options);
  await old.streams.append('a', ' still old');
  await new Promise((resolve) => setTimeout(resolve, 1000));
  await old.close();
  const current = await opening;
  await current.streams.append('a', ' new');
  await current.close();
  await using rolledBack = await library.open(options);
  t.equal(await textOf(rolledBack.streams.read('a')), 'old still old new');
}
