/** Transfers of every kind on real limited links. Each takes longer than the timeouts of an attempt. */
import type { Test } from 'tap';
import t from 'tap';
import type { SiteOptions } from '../../bench/pauses/site.js';
import { Site } from '../../bench/pauses/site.js';
import type { Transfer } from '../../bench/pauses/transfers.js';
import { runTransfer, transfers } from '../../bench/pauses/transfers.js';
import { repositoryRoot } from '../project/repository.js';
import { withoutNamedHosts } from '../support/named-hosts.js';
import { atQuickSize } from '../support/sizes.js';
import { stableElectionTimeoutMs } from '../support/stable-leader.js';
import { temporaryDirectory } from '../support/temporary.js';

/** At quick size, these have a cluster each. compat/behavior/cluster-cases.ts reads a large entry. */
const quick = ['read-small', 'backup', 'replicate'];

/** These do not read the log, so they can share one cluster. */
const concurrent = ['append-keyed', 'set-key', 'get-key', 'append-message'];

/** A slow link between nodes must be tolerated with the default election timeout. */
async function siteOptions(t: Test, link: Transfer['link']): Promise<SiteOptions> {
  const directory = await temporaryDirectory(t);
  const signal = AbortSignal.timeout(150_000);
  const electionTimeoutMs = link === 'client' ? stableElectionTimeoutMs : undefined;
  return {
    system: 'loglog',
    checkout: repositoryRoot,
    clients: '',
    electionTimeoutMs,
    directory,
    signal,
  };
}

t.jobs = 4;
process.setMaxListeners(0);

for (const [name, transfer] of transfers) {
  const skip = withoutNamedHosts() || (!quick.includes(name) && atQuickSize);
  t.test(`${name} ends at ${transfer.mbit} Mbit/s`, { skip, timeout: 180_000 }, async (t) => {
    await t.resolves(runTransfer(transfer, await siteOptions(t, transfer.link)));
  });
}

t.test(
  'transfers end beside each other, each on its own link',
  { skip: withoutNamedHosts(), timeout: 180_000 },
  async (t) =>
    Site.during(await siteOptions(t, 'client'), async (site) => {
      const fast = await site.addClient();
      await site.leader(fast);
      const selected = [...transfers].filter(([name]) => concurrent.includes(name));
      t.equal(selected.length, concurrent.length);
      await Promise.all(
        selected.map(async ([name, { bytes, mbit, prepare, step }]) => {
          if (prepare !== undefined) await fast.run('step', prepare, bytes);
          const client = await site.addClient(mbit);
          await client.run('step', step, bytes);
          t.pass(`${name} ends at ${mbit} Mbit/s`);
        }),
      );
    }),
);
