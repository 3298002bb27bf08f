/** `loglog reclaim --erase --move-entries` on a simulated cluster with the log of 0.12.0. */
import type { Test } from 'tap';
import t from 'tap';
import { Erasure } from '../../../cli/commands/erase/erasure.js';
import { EntryMove } from '../../../cli/commands/erase/move-entries.js';
import type { Orders } from '../../../cli/commands/erase/orders.js';
import type { Client } from '../../../index.js';
import { collect, textsOf } from '../../client/helpers.js';
import { firstSeed } from '../../support/seeds.js';
import { MigrationSite } from '../migration/migration-site.js';
import type { MixedLog } from '../migration/mixed-log.js';

const never = new AbortController().signal;
const moving = { moveEntries: true };

/** Runs the scenario after the upgrade of a log whose last entry is followed by a record. */
async function afterUpgrade(
  t: Test,
  fill: (log: MixedLog) => void,
  scenario: (
    client: Client,
    erase: (orders?: Orders, signal?: AbortSignal) => ReturnType<Erasure['run']>,
  ) => Promise<void>,
): Promise<void> {
  const options = { seed: firstSeed, node: { segmentBytesMax: 2 ** 20 } };
  const site = await MigrationSite.ofLastRelease(options, (log) => {
    log.command('m', 'first');
    fill(log);
    log.command('m', 'last');
  });
  t.teardown(() => site.cluster.close());
  site.start();
  await site.pass(30_000);
  const { admin } = site;
  await site.run(site.open('m'));
  await site.run(admin.reclaim());
  await site.run(
    scenario(admin, (orders, signal = never) => new Erasure(admin, signal, orders).run()),
  );
}

async function textsIn(log: Client): Promise<string[]> {
  return textsOf(await collect(log.read())).map((text) => text.trimEnd());
}

t.test('only a cursor with an unread entry stops a move, before it copies', async (t) => {
  const fill = (log: MixedLog): void => {
    log.entry('a');
    log.cursor('behind', log.end);
    log.entry('b');
    log.cursor('idle', log.end);
  };
  await afterUpgrade(t, fill, async (client, erase) => {
    await client.append('c');
    const refusal = String(await erase(moving).catch((error: unknown) => error));
    t.match(refusal, /cursor "behind" has not read .* let its consumer catch up/);
    t.notMatch(refusal, /loglog (trim|logs delete|cursors set)/);
    t.notOk((await client.logs.list()).logs.some(({ name }) => name === 'before-upgrade'));

    await client.consume('behind', { follow: false }, () => undefined);
    t.same((await erase(moving)).movedTo, ['before-upgrade']);
    t.same(await textsIn(client.log('before-upgrade')), ['a', 'b']);
    const delivered: string[] = [];
    await client.consume('idle', { follow: false }, ({ data }) => delivered.push(String(data)));
    t.same(delivered, ['c']);
  });
});

t.test('a saved offset stays valid if its reader has missed nothing', async (t) => {
  const fill = (log: MixedLog): void => ['a', 'b'].forEach((text) => log.entry(text));
  await afterUpgrade(t, fill, async (client, erase) => {
    const [behind, caughtUp] = (await collect(client.read())).map(({ end }) => end);
    await client.append('c');
    await erase(moving);
    t.same(textsOf(await collect(client.read({ from: caughtUp }))), ['c']);
    await t.rejects(collect(client.read({ from: behind })), { code: 'OFFSET_TRIMMED' });
  });
});

t.test('an interrupted move resumes, also after a trim of its source', async (t) => {
  // Equal entries cannot be matched by their content.
  const texts = ['first', ...Array.from({ length: 10 }, () => 'same'), 'last'];
  const fill = (log: MixedLog): void => {
    for (const text of texts) log.entry(text, 300_000);
  };
  await afterUpgrade(t, fill, async (client, erase) => {
    await client.logs.create('before-upgrade');
    const target = client.log('before-upgrade');
    const interruption = new AbortController();
    const interrupted = t.rejects(erase(moving, interruption.signal));
    await collect(target.read({ follow: true, limit: 4 }));
    interruption.abort();
    await interrupted;
    const copied = (await textsIn(target)).length;
    t.ok(copied < texts.length);
    // The source keeps two entries that the target has already.
    const kept = (await collect(client.read()))[copied - 2];
    await client.trim(kept?.offset ?? 0);
    t.notOk((await textsIn(client)).includes('first'), 'the copy is the only one');
    await erase(moving);
    t.same([await textsIn(target), await textsIn(client)], [texts, []]);
  });
});

t.test('the advice names the new log, where producers find their last entries', async (t) => {
  const fill = (log: MixedLog): void => {
    for (const name of ['silent', 'active']) {
      log.openProducer(name);
      log.entry(name);
    }
    log.openProducer();
  };
  await afterUpgrade(t, fill, async (client, erase) => {
    await client.logs.create('before-upgrade');
    await client.log('before-upgrade').append('unrelated');
    await using active = client.writer({ producer: 'active' });
    await active.write('later');
    await active.flush();
    await t.rejects(erase(), {
      message: /to the log before-upgrade-2,.* position outside LogLog.* --move-entries'$/,
    });
    const [original] = await collect(client.read({ limit: 1 }));
    t.same((await erase(moving)).movedTo, ['before-upgrade-2']);
    await using silent = client.writer({ producer: 'silent' });
    const last = await silent.last();
    t.same(
      [last?.offset, last?.end, last?.data],
      [original?.offset, original?.end, original?.data],
    );
    t.same(await textsIn(client.log('before-upgrade')), ['unrelated']);
    t.same(await textsIn(client.log('before-upgrade-2')), ['silent', 'active']);
    t.equal(String((await active.last())?.data), 'later');
    await client.logs.delete('before-upgrade-2');
    await t.rejects(silent.last(), { code: 'OFFSET_TRIMMED' });

    const name = 'l'.repeat(63);
    await client.logs.create(name);
    const { end } = await client.log(name).append('entry');
    const to = await new EntryMove(client.log(name), name, end, never).copy([]);
    t.same(await textsIn(client.log(to)), ['entry'], 'the longest name has a destination');
  });
});
