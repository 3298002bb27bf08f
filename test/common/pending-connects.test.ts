import dns from 'node:dns/promises';
import { setImmediate as turn } from 'node:timers/promises';
import { threadId } from 'node:worker_threads';
import type { Test } from 'tap';
import t from 'tap';
import { lockOfName, lookupLocks, releaseLookupLocks } from '../../common/lookup-locks.js';
import { lookUpHost } from '../../common/pending-connects.js';
import { systemClock } from '../../common/system.js';
import { askAddresses } from '../../server/identity/discovery.js';
import { until } from '../support/host-process.js';

/** Names that begin with `dead` stay pending until `timeOut`. */
function useResolver(t: Test) {
  const pending: (() => void)[] = [];
  let nowMs = 0;
  t.capture(systemClock, 'monotonicMs', () => nowMs);
  t.capture(dns, 'lookup', (host: string) =>
    host.startsWith('dead')
      ? new Promise((_, reject) => pending.push(() => reject(new Error('EAI_AGAIN'))))
      : Promise.resolve([{ address: '192.0.2.1', family: 4 }]),
  );
  const timeOut = async (): Promise<number> => {
    await until('a lookup', () => pending.length > 0, undefined, 1);
    await turn();
    nowMs += 10_000;
    return pending.splice(0).map((fail) => fail()).length;
  };
  return { timeOut };
}

t.test('a name has one lookup at a time, whatever its hints', async (t) => {
  const { timeOut } = useResolver(t);
  const results = Promise.allSettled([0, 0, 32].map((hints) => lookUpHost('dead.test', hints)));
  t.same([await timeOut(), await timeOut()], [1, 1]);
  await results;
});

t.test('unanswered names take turns, and do not delay the others', async (t) => {
  const { timeOut } = useResolver(t);
  const lookUpAll = () => Promise.allSettled([1, 2, 3].map((n) => lookUpHost(`dead${n}.test`)));
  await Promise.all([lookUpAll(), timeOut()]);
  const results = lookUpAll();
  t.match(await lookUpHost('alive.test'), [{ address: '192.0.2.1' }]);
  t.same([await timeOut(), await timeOut(), await timeOut()], [1, 1, 1]);
  await results;
});

t.test('repeated discovery of a dead peer shares one lookup', async (t) => {
  const { timeOut } = useResolver(t);
  const answers = Promise.all([1, 2, 3].map(() => askAddresses(['dead.test:7601'], systemClock)));
  t.equal(await timeOut(), 1);
  for (const answer of await answers) t.same([...answer.values()], ['EAI_AGAIN']);
});

t.test('a thread that ends during a lookup does not block the name', async (t) => {
  useResolver(t);
  const other = threadId + 1000;
  Atomics.store(lookupLocks, lockOfName('held.test'), other + 1);
  let isResolved = false;
  void lookUpHost('held.test').then(() => (isResolved = true));
  await turn();
  t.notOk(isResolved);
  releaseLookupLocks(other);
  t.ok(await until('the lookup', () => isResolved, undefined, 1));
});
