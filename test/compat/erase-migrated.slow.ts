/** `loglog reclaim --erase` on a directory in which the last release has deleted data. */
import { join } from 'node:path';
import t from 'tap';
import { quiet } from '../../common/logger.js';
import { open } from '../../index.js';
import { Shell } from '../cli/shell.js';
import { collect, textsOf } from '../client/helpers.js';
import { add } from '../machine/machine-fixture.js';
import { filesWith, newMarker } from '../support/file-search.js';
import { temporaryDirectory } from '../support/temporary.js';
import { buildLastRelease } from './releases.js';

const previous = await buildLastRelease(t);
const shell = new Shell();

for (const entries of [[], ['old entry']]) {
  t.test(`a default log with ${entries.length} entries between its records`, async (t) => {
    const directory = join(await temporaryDirectory(t), 'data');
    const options = { directory, handleSignals: false, logger: quiet };
    const text = newMarker();
    const old = await previous.library.open(options);
    await old.keys.set('kept', 1);
    for (const entry of entries) await old.client.append(entry);
    await old.keys.set(text, text);
    await old.streams.create(text, { content: { text } });
    await old.keys.delete(text);
    await old.streams.delete(text);
    await old.client.logs.create('ledger');
    await old.client.log('ledger').append('booking');
    const counter = await previous.library.Machine.open(old.client.log('ledger'), {
      name: 'counter',
      apply: add,
    });
    await counter.submit('1');
    await counter.close();
    await old.close();
    t.not(filesWith(directory, text).length, 0);

    await using loglog = await open(options);
    t.equal((await loglog.keys.get('kept'))?.value, 1);
    await loglog.client.append('new entry');
    const erase = ['reclaim', '--erase', '--data', directory];
    if (entries.length > 0) {
      const { status, stderr } = await shell.run(erase);
      t.equal(status, 6);
      t.same(textsOf(await collect(loglog.client.read())), [...entries, 'new entry']);
      const [, advice = ''] = /between your entries.* run 'loglog (trim [^']+)'/.exec(stderr) ?? [];
      await shell.output(advice.split(' '));
    }
    await shell.output(erase);
    t.same(filesWith(directory, text), []);
    t.same(textsOf(await collect(loglog.client.log('ledger').read())), ['booking']);
    t.same(textsOf(await collect(loglog.client.read())), ['new entry']);
    t.equal((await loglog.keys.get('kept'))?.value, 1);
  });
}
