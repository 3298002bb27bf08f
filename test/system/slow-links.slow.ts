/** Transfers of every kind on real limited links. Each takes longer than the timeouts of an attempt. */
import t from 'tap';
import { runTransfer, transfers } from '../../bench/pauses/transfers.js';
import { repositoryRoot } from '../project/repository.js';
import { withoutNamedHosts } from '../support/named-hosts.js';
import { atQuickSize } from '../support/sizes.js';
import { temporaryDirectory } from '../support/temporary.js';

const quick = [
  'cat-large',
  'read-small',
  'backup',
  'append-keyed',
  'set-key',
  'get-key',
  'append-message',
  'replicate',
];

t.jobs = 4;
process.setMaxListeners(0);

for (const [name, transfer] of transfers) {
  const skip = withoutNamedHosts() || (!quick.includes(name) && atQuickSize);
  t.test(`${name} ends at ${transfer.mbit} Mbit/s`, { skip, timeout: 180_000 }, async (t) => {
    const directory = await temporaryDirectory(t);
    const signal = AbortSignal.timeout(150_000);
    await t.resolves(
      runTransfer(transfer, {
        system: 'loglog',
        checkout: repositoryRoot,
        clients: '',
        directory,
        signal,
      }),
    );
  });
}
