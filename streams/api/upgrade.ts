/** Raises the streams to the version of this release, which stops the gateways of earlier ones. */
import type { Client } from '../../client/client.js';
import { hostsOf } from '../../host/router.js';
import { versionOf } from '../../host/versions.js';
import { LogLogError } from '../../proto/errors.js';
import { holdMs } from '../service/gateway.js';
import type { StreamService } from '../service/stream-service.js';
import { streamsVersions } from '../service/versions.js';
import { RelayClient } from '../routing/relay-client.js';
import { streamsService } from '../routing/relay-frames.js';
import type { CreateCommand } from '../state/stream-command.js';
import { groupsVersion, limitsVersion, sessionsVersion } from '../state/stream-command.js';
import { hasLimits } from '../state/stream-record.js';

/** The default log comes first, so its version records the operator's decision. Repeating the call completes it. */
export async function upgradeStreams(service: StreamService): Promise<void> {
  if ((await currentVersion(service)) < sessionsVersion) {
    await checkNodes(service.client, service.closing);
    await service.perform('upgrade', { version: sessionsVersion });
  }
  await upgradeShards(service);
}

/** Brings the shards to the version of the default log. False if that does not support groups. */
export async function upgradeShards(service: StreamService): Promise<boolean> {
  const version = await currentVersion(service);
  if (version < groupsVersion) return false;
  const logs = (await service.router.refresh()).flatMap((route) => route.logs);
  await Promise.all(logs.map((log) => service.router.on(log)('upgrade', { version })));
  return true;
}

/** Throws unless the log that has the path is at the `required` version or a later one. */
export async function checkUpgraded(
  service: StreamService,
  feature: string,
  path?: string,
  required: number = groupsVersion,
): Promise<void> {
  if ((await currentVersion(service, path)) >= required) return;
  const message = `${feature} requires upgraded streams; after upgrading every node and application, run 'loglog upgrade' or call streams.upgrade()`;
  throw new LogLogError('PROTOCOL_VERSION', message);
}

/** Before version 4, `apply` would create the stream and ignore its limits. */
export async function checkSupportsLimits(
  service: StreamService,
  command: CreateCommand,
): Promise<void> {
  if (hasLimits(command))
    await checkUpgraded(service, 'a size or age limit', command.path, limitsVersion);
}

/** 1 for a gateway that is too old to report it. */
async function currentVersion(service: StreamService, path?: string): Promise<number> {
  try {
    return (await service.perform('version', path === undefined ? {} : { path })).version;
  } catch (error) {
    if (isEarlierGateway(error)) return 1;
    throw error;
  }
}

/** Gateways that only connect as clients cannot be found. */
async function checkNodes(client: Client, signal: AbortSignal): Promise<void> {
  const refusal = (reason: string): LogLogError =>
    new LogLogError('CHANGE_REJECTED', `cannot upgrade the streams: ${reason}`);
  for (const node of (await client.status({ signal })).nodes) {
    if (!node.reachable) throw refusal(`node ${node.id} is unreachable; start or remove it first`);
    if (versionOf(streamsVersions, node.version) < sessionsVersion)
      throw refusal(`node ${node.id} runs LogLog ${node.version}; upgrade it first`);
  }
  const relay = new RelayClient(client, signal);
  for (const node of hostsOf(await client.logs.list({ signal }), streamsService)) {
    try {
      await relay.send({ log: undefined, node, timeoutMs: holdMs }, 'version', {});
    } catch (error) {
      if (!isEarlierGateway(error)) throw error;
      throw refusal(
        `node ${node} does not support their version ${sessionsVersion}; upgrade it first`,
      );
    }
  }
}

function isEarlierGateway(error: unknown): boolean {
  return error instanceof LogLogError && error.code === 'PROTOCOL_VERSION';
}
