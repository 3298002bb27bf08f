/** A client that removes old entries. */
import { LogLogError } from '../../../../proto/errors.js';
import type { Actor } from './actor.js';

const timeoutMs = 30_000;

/** Anything up to the end; what is removed is in the archive before. */
export async function trim(actor: Actor): Promise<void> {
  const { client, dice, world } = actor;
  const { archive } = world;
  while (!actor.isOver) {
    await actor.pause();
    try {
      const { end } = await client.end({ timeoutMs });
      await archive.extend(client, dice.below(end + 1), timeoutMs);
      const { firstOffset } = await client.trim(archive.end, { timeoutMs });
      if (firstOffset > archive.end) {
        world.monitor.report(`trimmed to ${firstOffset} instead of ${archive.end}`);
      }
    } catch (error) {
      if (!(error instanceof LogLogError)) throw error;
      actor.surprise(error, ['DEADLINE', 'CLOSED', 'DATA_CORRUPT']);
    }
  }
}
