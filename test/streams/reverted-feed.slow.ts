/** A data directory that is replaced with an earlier copy begins no lineage, and reuses the ids of commands. */
import { cp, rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { quiet } from '../../common/logger.js';
import { open } from '../../index.js';
import { temporaryDirectory } from '../support/temporary.js';
import { all, codeOf } from './simulated-streams.js';

t.test('a position that a reversion has lost skips no append', async (t) => {
  const root = await temporaryDirectory(t);
  const [directory, copy] = [join(root, 'data'), join(root, 'copy')];
  const start = () => open({ directory, handleSignals: false, logger: quiet });
  /** Returns the position of the last append. */
  const write = async (name: string, count: number): Promise<string | undefined> => {
    await using loglog = await start();
    const feed = await loglog.streams.feed('o/');
    for (let i = 0; i < count; i += 1)
      await loglog.streams.append(`o/${name}/${i}`, [i], { expect: null });
    return (await all(feed.read({ last: 1 })))[0]?.position;
  };
  const kept = await write('kept', 3);
  await cp(directory, copy, { recursive: true });
  const lost = await write('lost', 10);
  await rm(directory, { recursive: true });
  await rename(copy, directory);
  await write('next', 40);

  await using loglog = await start();
  const feed = await loglog.streams.feed('o/');
  t.equal(await codeOf(all(feed.read({ from: lost }))), 'HISTORY_CHANGED');
  t.equal((await all(feed.read({ from: kept }))).length, 40);
});
