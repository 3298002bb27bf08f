import t from 'tap';
import { DiskForecast } from '../../../server/disk/disk-forecast.js';
import { VirtualClock } from '../../../testing/virtual-clock.js';

const minuteMs = 60_000;
const gigabyte = 1e9;

t.test('a disk that loses 1 GB an hour is full when its room is used up', async (t) => {
  const clock = new VirtualClock();
  const forecast = new DiskForecast(clock);
  const usedBytes = () => (clock.monotonicMs() / (60 * minuteMs)) * gigabyte;
  const look = () => forecast.untilFull(100 * gigabyte - usedBytes());
  t.equal(look(), undefined, 'there is no trend yet');
  for (let i = 0; i < 24 * 60; i += 1) {
    clock.advance(minuteMs);
    look();
  }
  t.equal(Math.round(Number(look()) / 3600), 76);
});

t.test('the past counts for six hours', async (t) => {
  const clock = new VirtualClock();
  const forecast = new DiskForecast(clock);
  forecast.untilFull(100 * gigabyte);
  clock.advance(60 * minuteMs);
  t.equal(forecast.untilFull(50 * gigabyte), 3600);
  for (let i = 0; i < 6 * 12 + 1; i += 1) {
    clock.advance(5 * minuteMs);
    forecast.untilFull(50 * gigabyte);
  }
  t.equal(forecast.untilFull(50 * gigabyte), Infinity);
});
