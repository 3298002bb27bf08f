/** Which processes of a data directory inherit PEM text from its owner. */
import t from 'tap';
import { systemClock } from '../../common/system.js';
import { LinkServer } from '../../embed/directory/link-server.js';
import type { LocalServices } from '../../embed/directory/local-services.js';
import type { LinkToProcess, OwnerControl, ToOwner } from '../../embed/link/link.js';
import { linkVersion } from '../../embed/link/link.js';

const tls = { cert: '/etc/n1.pem', key: '-----BEGIN PRIVATE KEY-----\nsecret\n' };

async function inherited(hello: { readonly acceptsPem?: true }): Promise<unknown> {
  const server = new LinkServer(systemClock, { pid: 1, release: '0.12.0' });
  server.serve({ options: { tls }, serve: () => ({}) } as unknown as LocalServices);
  const sent: OwnerControl[] = [];
  const link = {
    send: (message: OwnerControl) => sent.push(message),
    listen: (receive: (message: ToOwner) => void) =>
      receive({ call: 0, type: 'hello', version: linkVersion, ...hello }),
    close() {},
  };
  server.accept(link as unknown as LinkToProcess);
  await server.close();
  return sent.find((message) => message.type === 'ready')?.options.tls;
}

t.test('a release that would print PEM text as a path does not get it', async (t) => {
  t.same(await inherited({}), { ...tls, key: '(PEM text needs LogLog 0.12.0 or later)' });
  t.same(await inherited({ acceptsPem: true }), tls);
});
