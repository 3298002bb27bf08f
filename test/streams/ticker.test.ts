/** Two tickers on one streams machine, interleaved at a chosen command. */
import t from 'tap';
import { LogLogError } from '../../proto/errors.js';
import type { StreamService } from '../../streams/service/stream-service.js';
import { ticksPath } from '../../streams/state/groups.js';
import { accepted } from '../../streams/state/rejected.js';
import { limitsVersion } from '../../streams/state/stream-command.js';
import { streamAt } from '../../streams/state/stream-record.js';
import { Calendar } from '../../streams/workers/calendar.js';
import { readRecord } from '../../streams/workers/tick-record.js';
import { Ticker } from '../../streams/workers/ticker.js';
import { seededRandom } from '../../testing/seeded-random.js';
import { VirtualClock } from '../../testing/virtual-clock.js';
import { LocalStreams } from './local-streams.js';

type Call = { command: Parameters<LocalStreams['apply']>[0]; bytes: Buffer };

t.test(
  'a tick does not overwrite a reservation that was made after its record was read',
  async (t) => {
    const streams = await LocalStreams.open(limitsVersion);
    const clock = new VirtualClock();
    const calendar = new Calendar('*/2 * * * * *', 'UTC');
    const tickerOf = (runsAll: boolean, beforeTick?: () => Promise<void>): Ticker => {
      const perform = async (_: string, { command, bytes }: Call) => {
        if (bytes.length > 0) await beforeTick?.();
        streams.timeMs = clock.wallMs();
        return accepted(streams.apply(command, bytes).reply);
      };
      const service = { router: { perform }, clock, random: seededRandom(1) };
      const group = { name: 's', token: '0' };
      return new Ticker(service as unknown as StreamService, group, calendar, runsAll);
    };
    const stored = () =>
      readRecord(streamAt(streams.store, ticksPath('s'))?.sequence, calendar)?.progress[0];

    const startMs = clock.wallMs();
    let reservedMs = 0;
    const skipping = tickerOf(false, async () => {
      if (reservedMs > 0) return;
      await tickerOf(true).prepare();
      reservedMs = stored()?.keepUntilMs ?? 0;
    });
    await skipping.prepare();
    const stop = new AbortController();
    const running = skipping.run(stop.signal, (error) => t.error(error));
    await clock.pass(3000);
    stop.abort(new LogLogError('SHUTTING_DOWN', 'the test has ended'));
    await running;
    t.ok(reservedMs > clock.wallMs(), 'the other instance has reserved future ticks');
    t.has(stored(), { untilMs: startMs + 2000, keepUntilMs: reservedMs });
  },
);
