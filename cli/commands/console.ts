/** `loglog console`: the web console of a running application or cluster, served from this process. */
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import type { IncomingMessage } from 'node:http';
import { createServer } from 'node:http';
import { Command, Option } from 'commander';
import { internal } from '../../client/internal.js';
import { listen } from '../../common/listen.js';
import { quiet } from '../../common/logger.js';
import type { Client } from '../../index.js';
import type { ConsoleHandler } from '../../server/index.js';
import { consolePath, openSecurity, routeUpgrades } from '../../server/index.js';
import { localHost } from '../serve/local-cluster.js';
import { openConsole } from '../serve/serve-console.js';
import type { ClusterOptions } from '../shared/command-options.js';
import {
  clusterOption,
  examples,
  parsePort,
  timeoutOption,
  withClient,
} from '../shared/command-options.js';
import { printLines } from '../shared/output.js';
import { targetFlags } from '../shared/suggested-command.js';
import { openStreams } from './streams/stream-data.js';

const nameTimeoutMs = 5000;

export function consoleCommand(): Command {
  return new Command('console')
    .summary('serve the web console of a running application or cluster')
    .description(
      'Serve the read-only web console on the loopback interface until interrupted, and print its URL. ' +
        'The URL contains a secret, which keeps other users of this host out.',
    )
    .addOption(clusterOption())
    .addOption(
      new Option('--port <port>', 'port to listen on (default: a free one)').argParser(parsePort),
    )
    .addOption(timeoutOption('connecting', '10s'))
    .addHelpText('after', examples('loglog console --data ./data'))
    .action((options: ClusterOptions & { readonly port?: number }) =>
      withClient(options, async (client, attached) => {
        const { retainBytes, retainAgeMs, retainFreeBytes, archiveRetainAgeMs } =
          attached?.options ?? {};
        const clusterName = await clusterNameOf(client);
        const isRunning = attached?.isStopped === false;
        await using streams = await openStreams(client);
        const handler = await openConsole({
          client,
          clusterName,
          target: targetFlags({ ...options, data: attached?.directory }),
          hasApplication: attached?.hasApplication,
          streams: () => streams,
          // Only a running application reports its options.
          retention: isRunning
            ? { retainBytes, retainAgeMs, retainFreeBytes, archiveRetainAgeMs }
            : undefined,
          access: (await openSecurity({ clusterName: 'console', logger: quiet })).access,
          addresses: [],
          origins: [],
        });
        await printLines(`the console is at ${await serveSecretly(handler, options.port ?? 0)}`);
        await Promise.race([once(process, 'SIGINT'), once(process, 'SIGTERM')]);
        handler.close();
      }),
    );
}

/** Only the reply of ReadBase has the name, and it needs the permission `read`. Undefined if no node tells it. */
async function clusterNameOf(client: Client): Promise<string | undefined> {
  const { view } = client[internal];
  const request = { position: 0, ...view.identity() };
  const status = await client.status({ timeoutMs: nameTimeoutMs });
  const signal = AbortSignal.timeout(nameTimeoutMs);
  const replies = status.nodes.flatMap(
    ({ id }) => view.findService(id)?.readBase(request, signal) ?? [],
  );
  return (await Promise.any(replies).catch(() => undefined))?.clusterName;
}

/** Any user of the host can connect to a loopback port, so only requests below a random path are served. Returns the URL. */
async function serveSecretly(handler: ConsoleHandler, port: number): Promise<string> {
  const prefix = `/${randomBytes(16).toString('hex')}`;
  const admitted = new WeakSet<IncomingMessage>();
  const admit = (request: IncomingMessage): void => {
    const { url = '' } = request;
    if (admitted.has(request)) return;
    const isBelow = url.startsWith(`${prefix}/`);
    if (isBelow) admitted.add(request);
    request.url = isBelow ? url.slice(prefix.length) : '/';
  };
  const server = createServer((request, response) => {
    admit(request);
    if (admitted.has(request)) handler.request(request, response);
    else response.writeHead(404).end("not found; use the URL that 'loglog console' has printed\n");
  });
  routeUpgrades(server.on('upgrade', admit), handler);
  return `http://${await listen(server, { host: localHost, port }, quiet)}${prefix}${consolePath}`;
}
