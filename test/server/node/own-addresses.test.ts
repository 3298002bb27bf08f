import t from 'tap';
import { quiet } from '../../../common/logger.js';
import { LogLogError } from '../../../proto/errors.js';
import { whenAddressIsLocal } from '../../../server/node/own-addresses.js';
import { VirtualClock } from '../../../testing/virtual-clock.js';

const member = { members: ['n1', 'n2', 'n3'], logger: quiet };

/** Binds an address that fails with `code` for a time. Returns the outcome and the seconds until it. */
async function bind(
  settings: Parameters<typeof whenAddressIsLocal>[0],
  code: string,
  failingMs: number,
): Promise<[string, number]> {
  const clock = new VirtualClock();
  const startMs = clock.monotonicMs();
  const binding = whenAddressIsLocal(settings, clock, async () => {
    if (clock.monotonicMs() - startMs >= failingMs) return 'bound';
    throw new LogLogError('CONFIG_INVALID', code, { cause: { code } });
  });
  const outcome = await clock.run(binding.catch((error: LogLogError) => error.message));
  return [outcome, (clock.monotonicMs() - startMs) / 1000];
}

t.test('a member waits for its name, but not forever', async (t) => {
  t.same(await bind(member, 'ENOTFOUND', 30_000), ['bound', 30]);
  t.same(await bind({ ...member, members: [] }, 'EAI_AGAIN', 30_000), ['bound', 30], 'joining');
  t.same(await bind(member, 'ENOTFOUND', Infinity), ['ENOTFOUND', 120]);
});

t.test('a member waits for its IP address in the same way', async (t) => {
  t.same(await bind(member, 'EADDRNOTAVAIL', 30_000), ['bound', 30]);
  t.same(await bind(member, 'EADDRNOTAVAIL', Infinity), ['EADDRNOTAVAIL', 120]);
});

t.test('other failures, a single node and a takeover do not wait', async (t) => {
  t.same(await bind(member, 'EADDRINUSE', 1000), ['EADDRINUSE', 0]);
  t.same(await bind({ ...member, members: ['n1'] }, 'ENOTFOUND', 1000), ['ENOTFOUND', 0]);
  t.same(await bind({ ...member, isTakeover: true }, 'ENOTFOUND', 1000), ['ENOTFOUND', 0]);
});
