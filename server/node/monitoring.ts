/** What a node reports about itself: metrics, probes and the process part of its status. */
import { systemClock } from '../../common/system.js';
import { Volume } from '../../common/volume.js';
import { memoryShortageOf } from '../../common/wording.js';
import { packageVersion } from '../../proto/generated.js';
import type { Access } from '../access/access.js';
import type { ProcessStatus } from '../replica/node-service.js';
import { ResourceMonitor } from '../observe/node-resources.js';
import type { Observer, ObserverOptions } from '../observe/observer.js';
import { noObserver } from '../observe/observer.js';
import type { NodeSettings } from '../settings/options.js';
import { lacksVolume } from './new-node.js';
import { whenAddressIsLocal } from './own-addresses.js';
import type { Security } from './security.js';

export interface Monitoring {
  readonly observer: Observer;
  readonly resources: ResourceMonitor;
  /** Authenticates the callers of the observer's port. */
  readonly access: Access;
  processStatus(peerBytesSent?: number): ProcessStatus;
  close(): Promise<void>;
}

export async function startMonitoring(
  settings: NodeSettings,
  { access, certificates }: Security,
): Promise<Monitoring> {
  const { id, directory, volumeBytes, memoryLimitBytes, logger } = settings;
  const observer = await startObserver(settings, {
    nodeId: id,
    certificates,
    checkObserver: (request) => access.checkObserver(request),
    logger,
  });
  access.countIn(observer.metrics);
  const resources = new ResourceMonitor(
    new Volume(directory, volumeBytes, systemClock),
    certificates,
    logger,
  );
  await resources.refresh();
  resources.exportTo(observer.metrics);
  const isEphemeral = await lacksVolume(settings);
  if (isEphemeral)
    logger.warn(
      { directory },
      'the data directory is not on a volume, and is lost when its container is replaced; mount a volume there',
    );
  const shortage = memoryShortageOf(id, memoryLimitBytes);
  if (shortage !== undefined) logger.warn({ reason: shortage }, 'the memory limit is too low');
  return {
    observer,
    resources,
    access,
    processStatus(peerBytesSent = 0) {
      const { user, system } = process.cpuUsage();
      return {
        version: packageVersion,
        processId: process.pid,
        residentBytes: process.memoryUsage.rss(),
        cpuMicros: user + system,
        peerBytesSent,
        resources: {
          ...resources.current,
          ...(isEphemeral && { lacksVolume: true }),
          ...(memoryLimitBytes !== undefined && { memoryLimitBytes }),
        },
      };
    },
    close() {
      resources.close();
      return observer.close();
    },
  };
}

/** Throws ADDRESS_IN_USE or CONFIG_INVALID when it cannot listen. */
async function startObserver(settings: NodeSettings, options: ObserverOptions): Promise<Observer> {
  const { http: at } = settings;
  if (at === undefined) return noObserver;
  // It takes longer to load than most of the node.
  const { HttpObserver } = await import('../observe/http-observer.js');
  const observer = new HttpObserver(options);
  await whenAddressIsLocal(settings, systemClock, () => observer.listen(at));
  return observer;
}
