/** Calls that the owner of a directory passes on to another node of its cluster. */
import { MessageChannel } from 'node:worker_threads';
import t from 'tap';
import { PortChannel } from '../../../client/transport/port-channel.js';
import { deferred, reasonOf } from '../../../common/call-scope.js';
import { quiet } from '../../../common/logger.js';
import { portLink } from '../../../embed/link/port-link.js';
import { LogLogError } from '../../../proto/errors.js';
import type { NodeApi } from '../../../proto/methods.js';
import { forwardUnary, unaryMethods } from '../../../proto/methods.js';
import type { FromNode, ToNode } from '../../../proto/port.js';
import { servePort } from '../../../server/api/port-server.js';

for (const how of ['cancels it', 'is gone']) {
  t.test(`the transport gets a reason that it accepts if the caller ${how}`, async (t) => {
    const { port1, port2 } = new MessageChannel();
    t.teardown(() => port1.close());
    const forwarded = deferred<AbortSignal>();
    const other = forwardUnary((_name, _request, signal) => {
      forwarded.resolve(signal);
      return new Promise(() => undefined);
    }) as NodeApi;
    const [near, far] = [portLink<ToNode, FromNode>(port1), portLink<FromNode, ToNode>(port2)];
    const calls = servePort(
      far,
      { serviceAt: (at) => (at === 'n2:1' ? other : ({} as NodeApi)) },
      quiet,
    );
    far.listen(
      (message) => calls.receive(message),
      () => calls.close(),
    );
    const caller = new AbortController();
    const request = { appends: [] };
    const method = unaryMethods.appendMany;
    new PortChannel(near).call(method, request, caller.signal, 'n2:1').catch(() => undefined);
    const signal = await forwarded.promise;
    const aborted = new Promise((resolve) => signal.addEventListener('abort', resolve));
    if (how === 'is gone') near.close();
    else caller.abort(new LogLogError('CANCELLED', 'by the test'));
    await aborted;
    t.equal(reasonOf(signal).code, 'CANCELLED');
  });
}
