/** The reserved log, which has the records of all machines, streams, keys and jobs. The default log has none of them. */
import type { Client } from '../../client/client.js';
import { internal } from '../../client/internal.js';
import type { Appended } from '../../client/write/outgoing-batch.js';
import { machineLogName } from '../../proto/machine-log.js';

export { machineStatus } from '../../testing/simulated-cluster.js';

/** Its calls reject with UNKNOWN_LOG until a machine has been used. */
export function machineLog(client: Client): Client {
  return client.log(machineLogName);
}

/** Appends as a machine does, which creates the log if necessary. Machines ignore bytes that are not their records. */
export async function appendRecord(client: Client, data: string | Buffer): Promise<Appended> {
  return (await client[internal].machineClient()).append(data);
}

/** The URL under which the nodes archive the log. */
export function machineArchive(archive: string): string {
  return `${archive}/logs/${machineLogName}`;
}
