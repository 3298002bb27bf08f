/** Switches the streams of a cluster to tiering, without loading them. */
import type { Client } from '../../client/client.js';
import { internal } from '../../client/internal.js';
import { CommandCodec, sessionBytes } from '../../machine/command.js';
import { LogLogError } from '../../proto/errors.js';
import { encodeCommand, extendedVersion, machineName } from '../state/stream-command.js';

/** At or below the oldest live pack. Nodes refuse to trim past it. */
export const packsCursor = 'archive/streams';

/** How long a new leader may take to reach its archive. */
const archiveWaitMs = 10_000;
const pollMs = 100;

/** `prepare` runs once the archive is known to work, before anything is written. */
export async function enableTiering(
  log: Client,
  prepare?: (client: Client) => Promise<void>,
): Promise<void> {
  // A cluster without an archive must not get the reserved log from this call.
  await untilArchiving(log);
  const client = await log[internal].machineClient();
  if (client !== log) await untilArchiving(client);
  await prepare?.(client);
  // 0 is safe whatever has been packed before. The gateways advance it. A restore to a point at which the cursor had
  // gone back to 0 would ask for entries that no pack uses.
  const cursor = client.cursor(packsCursor);
  if ((await cursor.position()) === undefined) await cursor.save(0);
  const session = Buffer.alloc(sessionBytes);
  const codec = new CommandCodec(machineName);
  const version = Buffer.from(String(extendedVersion));
  const command = encodeCommand({ op: 'tier' }, Buffer.alloc(0));
  await client.append([
    codec.encode({ kind: 'upgrade', session, number: 0, data: version }),
    codec.encode({ kind: 'command', session, number: 0, data: command }),
  ]);
}

/** A working archive also implies that all nodes respect the cursor. */
async function untilArchiving(client: Client): Promise<void> {
  const { clock } = client.environment;
  await client.end();
  const deadlineMs = clock.monotonicMs() + archiveWaitMs;
  for (;;) {
    const { nodes } = await client.status();
    const archives = nodes.flatMap((node) => (node.reachable ? (node.archive ?? []) : []));
    const problem = archives.find((archive) => archive.problem !== undefined)?.problem;
    if (problem === undefined && archives.some(({ archivedOffset = 0 }) => archivedOffset > 0))
      return;
    if (archives.length === 0) {
      const message = 'stream tiering requires an archive; set archive (--archive) on every node';
      throw new LogLogError('CONFIG_INVALID', message);
    }
    if (clock.monotonicMs() > deadlineMs) {
      const reason = problem ?? 'the first upload is still in progress; retry later';
      throw new LogLogError('UNAVAILABLE', `stream tiering requires a working archive: ${reason}`);
    }
    await new Promise<void>((resolve) => clock.after(pollMs, resolve));
  }
}
