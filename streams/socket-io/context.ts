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
  /** Aborted when the instance leaves, as after a signal. It then answers no request, but still sends and receives. */
  readonly leaving: AbortSignal;
  /** Aborted when its server or the streams are closed. It then receives nothing, but sends while the streams are open. */
  readonly detached: AbortSignal;
}
