/** The version of the streams that a log records. */
import type { Client } from '../../client/client.js';
import { CommandCodec } from '../../machine/command.js';
import { machineName } from '../../streams/state/stream-command.js';
import { machineLog } from '../support/machine-log.js';

export async function storedVersionOf(client: Client): Promise<number> {
  const codec = new CommandCodec(machineName);
  let version = 1;
  for await (const { data } of machineLog(client).read()) {
    const sent = codec.decode(data);
    if (sent?.kind === 'upgrade' && Number(sent.data) === version + 1) version += 1;
  }
  return version;
}
