/** The versions of keys, and the fences of locks. */
import type { Client } from '../../../client/client.js';
import { Keys } from '../../../records/keys/keys.js';
import { Locks } from '../../../records/locks/locks.js';
import { RecordClient } from '../../../records/service/record-client.js';
import { HostedRecords } from '../../records/hosted-records.js';
import type { Kind, Label } from './kind.js';
import { each } from './kind.js';

const host: NonNullable<Kind['host']> = async (node) => new HostedRecords(node, {});

async function using<Result>(
  client: Client,
  call: (records: RecordClient) => Promise<Result>,
): Promise<Result> {
  const records = new RecordClient(client, undefined);
  try {
    return await call(records);
  } finally {
    await records.close(1000);
  }
}

export const keyVersion: Kind<number> = {
  name: "expect with a key's version",
  whenLost: 'fails',
  isCondition: true,
  codes: ['CONDITION_FAILED'],
  foreignCodes: ['CONDITION_FAILED'],
  host,
  reliesOnClock: true,
  write: each((client, text) =>
    using(client, async (records) => (await new Keys(records).set('key', text)).version),
  ),
  resume: (client, expect) =>
    using(client, (records) => new Keys(records).set('key', 'decision', { expect }).then(() => [])),
};

const owner = { host: 'host', pid: 1, program: 'test' };

export const lockFence: Label<number> = {
  name: "a lock's fence",
  host,
  reliesOnClock: true,
  write: each((client) =>
    using(client, (records) => new Locks(records, owner).request('lock', ({ fence }) => fence)),
  ),
  supersedes: (later, earlier) => later > earlier,
};
