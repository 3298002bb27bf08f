/** What `open` says about disk space. */
import t from 'tap';
import { quiet } from '../../common/logger.js';
import { systemRandom } from '../../common/system.js';
import { adviceFor } from '../../embed/disk-wait.js';
import { open } from '../../index.js';
import { until } from '../support/embedded-cluster.js';
import { temporaryDirectory } from '../support/temporary.js';

const KiB = 2 ** 10;
const MiB = 2 ** 20;

t.test('an entry in the default log causes a warning, whose remedy works', async (t) => {
  const warnings: string[] = [];
  const warn = (fields: object, message: string): void =>
    void warnings.push(`${message} ${JSON.stringify(fields)}`);
  const directory = await temporaryDirectory(t);
  const options = {
    directory,
    handleSignals: false,
    segmentBytesMax: 64 * KiB,
    logger: { ...quiet, warn },
  };
  const first = await open(options);
  await first.streams.create('kept');
  await first.streams.append('kept', 'data');
  const { end } = await first.client.append('own entry');
  await until('the warning', () => warnings.length > 0);
  t.match(warnings, [/stops reclaiming in the default log.*client\.logs\.create.*set retainBytes/]);
  await first.close();

  warnings.length = 0;
  await using second = await open({ ...options, retainBytes: 128 * KiB });
  const { client, streams } = second;
  await client.logs.create('events');
  await client.log('events').append('own entry');
  await until('the entry to be released', async () => {
    await streams.create('garbage');
    await streams.append('garbage', Buffer.alloc(256 * KiB));
    await streams.delete('garbage');
    const [node] = (await client.status()).nodes;
    return node?.reachable === true && node.firstOffset > end;
  });
  for await (const { data } of streams.read('kept')) t.equal(data.toString(), 'data');
  t.equal(warnings.length, 1);
  t.match(warnings, [/retention options of a node do not apply to named logs/]);
});

t.test("the advice for a full disk names root's reserve", async (t) => {
  const full = { freeBytes: 0, totalBytes: 2 ** 30 };
  t.match(
    adviceFor({ ...full, rootBytes: 40 * 2 ** 20 }),
    /40.* MiB is free but reserved.*tune2fs -m 0/,
  );
  t.notMatch(adviceFor({ ...full, rootBytes: 0 }), /root/);
});

t.test('streams are refused within volumeBytes, and can be deleted', async (t) => {
  const directory = await temporaryDirectory(t);
  const options = { directory, handleSignals: false, segmentBytesMax: 256 * 1024, logger: quiet };
  await t.rejects(open({ ...options, volumeBytes: 150 }), { message: /--volume-bytes.* at least/ });
  await using loglog = await open({ ...options, volumeBytes: 12 * MiB });
  const { streams } = loglog;
  await streams.create('s');
  const fill = async (): Promise<void> => {
    for (let i = 0; i < 48; i += 1) await streams.append('s', systemRandom.bytes(MiB / 4));
  };
  await t.rejects(fill(), { code: 'RESOURCE_EXHAUSTED', message: /not enough disk space/ });
  await t.resolves(streams.delete('s'));
});
