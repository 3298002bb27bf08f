/** What `open` says about disk space. */
import t from 'tap';
import { quiet } from '../../common/logger.js';
import { systemRandom } from '../../common/system.js';
import { adviceFor } from '../../embed/disk-wait.js';
import { open } from '../../index.js';
import { all } from '../streams/simulated-streams.js';
import { until } from '../support/embedded-cluster.js';
import { temporaryDirectory } from '../support/temporary.js';
import { machineLog } from '../support/machine-log.js';

const KiB = 2 ** 10;
const MiB = 2 ** 20;

t.test('an entry does not stop the reclaiming of streams, and stays', async (t) => {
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
  await using loglog = await open(options);
  const { client, streams } = loglog;
  await streams.create('kept');
  await streams.append('kept', 'data');
  await client.append('own entry');
  const { end } = await machineLog(client).end();
  await until('the records to be reclaimed', async () => {
    await streams.create('garbage');
    await streams.append('garbage', Buffer.alloc(256 * KiB));
    await streams.delete('garbage');
    const [node] = (await machineLog(client).status()).nodes;
    return node?.reachable === true && node.firstOffset > end;
  });
  for await (const { data } of streams.read('kept')) t.equal(data.toString(), 'data');
  t.match(await all(client.read()), [{ data: Buffer.from('own entry') }]);
  t.same(warnings, []);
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
