/** Tells a new machine from one that has been used, if its store has no metadata, or that of an earlier release. */
import type { Client } from '../client/client.js';
import { internal } from '../client/internal.js';
import { asLogLogError } from '../proto/errors.js';
import type { CommandCodec } from './command.js';

/** Whether the log has a command of the machine, or a snapshot, which may stand for commands. */
export async function hasHistory(
  client: Client,
  codec: CommandCodec,
  name: string,
): Promise<boolean> {
  // The cursor is at the machine's latest snapshot, or else before its first entry.
  const from = await client.cursor(`machine/${name}`).position();
  if (from === undefined) return true;
  try {
    for await (const { data } of client[internal].replay({ from })) {
      const kind = codec.decode(data)?.kind;
      if (kind === 'command' || kind === 'begin') return true;
    }
    return false;
  } catch (error) {
    // Only a snapshot lets the log be trimmed past the cursor.
    if (asLogLogError(error).code === 'OFFSET_TRIMMED') return true;
    throw error;
  }
}
