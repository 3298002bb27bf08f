/** Tells why `open` has not resolved, if a full disk is the reason. */
import type { Timer } from '../common/clock.js';
import type { Logger } from '../common/logger.js';
import { systemClock } from '../common/system.js';
import type { Space } from '../common/file-system-space.js';
import type { Volume } from '../common/volume.js';
import { formatSize } from '../common/wording.js';

/** A start on a full disk usually succeeds within this time, once the node has released its ballast. */
const explainAfterMs = 3000;

export class DiskWait {
  readonly #volume: Pick<Volume, 'space'>;
  readonly #logger: Logger;
  #timer: Timer | undefined;
  #isOver = false;

  constructor(volume: Pick<Volume, 'space'>, logger: Logger) {
    this.#volume = volume;
    this.#logger = logger;
  }

  noteFullDisk(): void {
    if (this.#isOver) return;
    this.#timer ??= systemClock.after(explainAfterMs, () => void this.#explain());
  }

  /** The start has succeeded or failed. */
  end(): void {
    this.#isOver = true;
    this.#timer?.cancel();
  }

  async #explain(): Promise<void> {
    const space = await this.#volume.space().catch(() => undefined);
    if (this.#isOver || space === undefined) return;
    this.#logger.warn({ reason: adviceFor(space) }, 'open is waiting for disk space');
  }
}

export function adviceFor({ freeBytes, rootBytes }: Space): string {
  const available = `${freeBytes === Infinity ? 'an unknown amount' : formatSize(freeBytes)} is available to this process`;
  if (freeBytes > 0 || rootBytes === 0)
    return `${available}; delete other files, or enlarge the volume or its quota`;
  return (
    `${available}; ${formatSize(rootBytes)} is free but reserved, and freed space refills root's reserve first; ` +
    "delete other files until 'df' shows available space, or unmount the ext4 volume and run 'tune2fs -m 0 DEVICE'"
  );
}
