/** Uses of consumer groups that lose work or block. */
import t from 'tap';
import type { StreamWorker } from '../../index.js';
import { recordedWarnings } from '../support/recorded-warnings.js';
import { all, codeOf, json, messagesOf, simulated } from './simulated-streams.js';

const ignore = (): void => {};

t.test(
  'a dead letter is kept if a later sequence makes it look like a duplicate',
  simulated(async (t, { open, pause }) => {
    const streams = await open();
    for (const path of ['in', 'out']) await streams.create(path, json);
    for (const step of ['fails before', 'works', 'fails after']) await streams.append('in', [step]);
    const retried: unknown[] = [];
    let isBroken = true;
    const options = {
      prefix: 'in',
      onFailure: 'skip',
      attempts: 2,
      backoffMs: 1,
      onError: ignore,
    } as const;
    await streams.consume('copy', options, async ({ offset, messages }) => {
      if (!isBroken) retried.push(...messages);
      if (isBroken && messages[0] === 'fails before') throw new Error('broken');
      await codeOf(streams.append('out', messages, { sequence: offset }));
      if (isBroken && messages[0] === 'fails after') throw new Error('broken');
    });
    await pause(5000);
    isBroken = false;
    t.equal(await streams.groups.retry('copy'), 2);
    await pause(5000);
    t.same(await messagesOf(streams.read('out')), ['works', 'fails after']);
    t.same(new Set(retried).size, retried.length, 'no letter is attempted twice');
    const failures = await all(streams.groups.failures('copy'));
    t.equal(failures.length, 1, 'the true duplicate is done');
    t.match(failures, [{ kind: 'dead-letter', error: /stream out has a later sequence/ }]);
    t.match(String(failures[0]?.data), 'fails before');
    t.equal(await streams.groups.discard('copy', { path: 'in' }), 1);
  }),
);

t.test(
  'a second worker of a group in one process is reported, unless the first is closing',
  simulated(async (t, { open }) => {
    const { logger, warnings } = recordedWarnings();
    const streams = await open({ logger });
    void (await streams.consume('closed', { prefix: 'a' }, ignore)).close();
    await streams.consume('closed', { prefix: 'a' }, ignore);
    for (let reload = 0; reload < 3; reload += 1) {
      await streams.consume('group', { prefix: 'a' }, ignore);
      await streams.schedule('nightly', '0 3 * * *', ignore);
    }
    t.same(warnings(/hot reload/), [{ group: 'group' }, { group: 'nightly' }]);
  }),
);

t.test(
  'a handler that awaits the closing of its worker is reported',
  simulated(async (t, { open, pause }) => {
    const { logger, warnings } = recordedWarnings();
    const streams = await open({ logger });
    const worker: StreamWorker = await streams.consume('once', { prefix: 'a' }, () =>
      worker.close(),
    );
    await streams.create('a', { content: [1] });
    await pause(35_000);
    t.same(warnings(/inside a handler/), [{ group: 'once' }]);
  }),
);

t.test(
  'a queue that can expire is reported once',
  simulated(async (t, { open, pause }) => {
    const { logger, warnings } = recordedWarnings();
    const streams = await open({ logger });
    await streams.consume('plain', { prefix: 'jobs/' }, ignore);
    await streams.consume('queue', { prefix: 'jobs/', trim: true }, ignore);
    for (const [index, expiry] of [{}, { ttlSeconds: 60 }, { ttlSeconds: 60 }].entries()) {
      await streams.create(`jobs/${index}`, { content: [1], ...expiry });
      await pause(1000);
    }
    t.same(warnings(/can expire/), [{ group: 'queue', path: 'jobs/1' }]);
  }),
);
