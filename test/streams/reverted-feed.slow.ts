/** A data directory that is replaced with an earlier copy begins no lineage, and reuses the ids of commands. */
import { execFile } from 'node:child_process';
import { cp, rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import t from 'tap';
import { quiet } from '../../common/logger.js';
import { open } from '../../index.js';
import { loglogProgram } from '../support/program.js';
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

t.test('after the recovery of a copy, a lost offset is refused, also by a trim', async (t) => {
  const root = await temporaryDirectory(t);
  const [original, copy] = [join(root, 'data'), join(root, 'copy')];
  const reducers = { s: { version: 1, initial: 0, reduce: (count: number) => count + 1 } };
  const start = (directory: string) =>
    open({ directory, reducers, handleSignals: false, logger: quiet });
  const write = async (directory: string, count: number): Promise<string> => {
    await using loglog = await start(directory);
    await loglog.streams.create('s', { contentType: 'application/json' });
    return (await loglog.streams.append('s', Array(count).fill(1))).nextOffset;
  };
  const kept = await write(original, 3);
  await cp(original, copy, { recursive: true });
  const lost = await write(original, 10);
  const recover = ['recover', '--data', copy, '--id', 'n1', '--accept-loss-of', 'loglog'];
  await promisify(execFile)(process.execPath, [loglogProgram, ...recover]);
  await write(copy, 40);

  await using loglog = await start(copy);
  const { streams } = loglog;
  t.equal(await codeOf(all(streams.read('s', { from: lost }))), 'HISTORY_CHANGED');
  t.equal(await codeOf(streams.trim('s', lost)), 'HISTORY_CHANGED');
  t.equal((await all(streams.read('s', { from: kept })))[0]?.messages?.length, 40);
});
