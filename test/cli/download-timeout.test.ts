import t from 'tap';
import { whileDownloading } from '../../cli/commands/backup/download-timeout.js';
import { sleep } from '../../common/call-scope.js';
import { VirtualClock } from '../../testing/virtual-clock.js';

function download(bytesAt: (elapsedMs: number) => number): Promise<void> {
  const clock = new VirtualClock();
  const connections = [{}, { transferredBytes: () => bytesAt(clock.monotonicMs()) }];
  return clock.run(
    whileDownloading(clock, connections, 10_000, (signal) => sleep(clock, 50_000, signal)),
  );
}

t.test('a backup waits for a page only while it arrives', async (t) => {
  await t.resolves(download((ms) => 125 * ms));
  await t.rejects(
    download((ms) => 125 * Math.min(ms, 15_000)),
    { code: 'DEADLINE' },
  );
  await t.rejects(
    download((ms) => 4 * ms),
    { code: 'DEADLINE' },
    'status replies are no download',
  );
});
