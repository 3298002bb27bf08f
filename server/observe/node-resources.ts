/** Disk space, certificate expiry and latency for the status of a node, which is available without `--http`. */
import { expiryOf } from '../../common/certificate-expiry.js';
import type { Certificates } from '../../common/certificates.js';
import type { LiveFiles } from '../../common/live-files.js';
import type { Logger } from '../../common/logger.js';
import type { Metrics } from '../../common/metrics.js';
import { systemClock } from '../../common/system.js';
import type { NodeResources } from '../../proto/node-status.js';
import type { Volume } from '../../common/volume.js';
import { CpuWait } from './cpu-wait.js';

const refreshMs = 5000;

export class ResourceMonitor {
  readonly #volume: Volume;
  readonly #certificates: LiveFiles<Certificates> | undefined;
  readonly #commits = { count: 0, ms: 0 };
  readonly #syncs = { count: 0, ms: 0 };
  readonly #timer = setTimeout(() => void this.refresh(), refreshMs).unref();
  readonly #logger: Logger;
  readonly #cpuWait = new CpuWait(systemClock);
  #sampled: Partial<NodeResources> = {};

  constructor(volume: Volume, certificates: LiveFiles<Certificates> | undefined, logger: Logger) {
    this.#logger = logger;
    this.#volume = volume;
    this.#certificates = certificates;
  }

  /** Never waits for the disk, which may hang. */
  get current(): NodeResources {
    const cpuWaitPercent = this.#cpuWait.percent();
    return {
      ...(cpuWaitPercent !== undefined && { cpuWaitPercent }),
      commits: this.#commits.count,
      commitMicros: Math.round(1000 * this.#commits.ms),
      syncs: this.#syncs.count,
      syncMicros: Math.round(1000 * this.#syncs.ms),
      ...this.#sampled,
    };
  }

  exportTo(metrics: Metrics): void {
    const help = 'When the certificate of the node, or a CA in its chain, expires.';
    metrics.gauge({ name: 'certificate_expiry_timestamp_seconds', help }, () => {
      const { certificateExpiryMs } = this.#sampled;
      return certificateExpiryMs === undefined ? undefined : certificateExpiryMs / 1000;
    });
  }

  /** Adds the latencies that a log reports to the totals of the node. */
  watching(metrics: Metrics): Metrics {
    const totals = new Map([
      ['server_commit_duration_seconds', this.#commits],
      ['disk_wal_fsync_duration_seconds', this.#syncs],
    ]);
    return {
      gauge: (metric, read) => metrics.gauge(metric, read),
      total: (metric, read) => metrics.total(metric, read),
      histogram(metric) {
        const histogram = metrics.histogram(metric);
        const total = totals.get(metric.name);
        if (total === undefined) return histogram;
        return {
          observe(durationMs) {
            total.count += 1;
            total.ms += durationMs;
            histogram.observe(durationMs);
          },
        };
      },
    };
  }

  async refresh(): Promise<void> {
    this.#cpuWait.review(this.#logger);
    const disk = await this.#volume.space().catch(() => undefined);
    this.#certificates?.refresh();
    const expiry = this.#certificates && expiryOf(this.#certificates.content);
    this.#sampled = {
      ...(disk !== undefined &&
        disk.totalBytes < Infinity && {
          diskFreeBytes: safe(disk.freeBytes),
          diskTotalBytes: safe(disk.totalBytes),
        }),
      ...(expiry && { ...expiry, certificateExpiryMs: safe(expiry.certificateExpiryMs) }),
    };
    // This does not restart a timer that was cleared.
    this.#timer.refresh();
  }

  close(): void {
    clearTimeout(this.#timer);
  }
}

/** Elastic file systems report exbibytes, and a client rejects a status with numbers that it cannot represent. */
function safe(value: number): number {
  return value > 0 ? Math.min(value, Number.MAX_SAFE_INTEGER) : 0;
}
