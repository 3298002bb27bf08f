/** What the parts of one instance share. */
import type { Clock, RandomSource } from '../../common/clock.js';
import type { Streams } from '../streams.js';
import type { Warnings } from './warnings.js';

export interface Context {
  readonly streams: Streams;
  readonly path: string;
  /** The ID of this instance. */
  readonly id: string;
  readonly clock: Clock;
  readonly random: RandomSource;
  readonly warnings: Warnings;
  /** Aborted when the instance leaves. It then receives nothing, but sends until the streams are closed. */
  readonly leaving: AbortSignal;
}
