import t from 'tap';
import { parseAddresses } from '../../client/arguments.js';
import { splitAddress } from '../../common/parse/address.js';
import { parseBoolean } from '../../common/parse/boolean.js';
import { formatDuration, parseDurationMs } from '../../common/parse/duration.js';
import { parseSizeBytes } from '../../common/parse/size.js';
import { parseRfc3339, parseTimeOrAge } from '../../common/parse/time.js';
import { fc } from '../support/seeds.js';

// A zone far from UTC exposes any use of local time.
process.env['TZ'] = 'Asia/Tokyo';

const dayMs = 86_400_000;
const nowMs = Date.UTC(2026, 11, 25);

function examples<Value>(
  name: string,
  parse: (text: string) => Value | undefined,
  valid: Readonly<Record<string, Value>>,
  invalid: readonly string[],
): void {
  t.test(name, async (t) => {
    for (const [text, value] of Object.entries(valid)) t.strictSame(parse(text), value, text);
    for (const text of ['', ...invalid]) t.equal(parse(text), undefined, `rejects '${text}'`);
  });
}

examples(
  'sizes have decimal and binary units',
  parseSizeBytes,
  {
    '0': 0,
    '1TB': 1e12,
    '2TiB': 2 ** 41,
    '1.5GB': 1.5e9,
    '4.35MB': 4_350_000,
    '1Gi': 2 ** 30,
    '512Mi': 2 ** 29,
    '1G': 1e9,
    ' 1 gb ': 1e9,
  },
  ['1,5GB', '65.536', '1iB', '1GBs', '-1', '1e3', '10PB', '1 000'],
);

examples(
  'durations combine units and reject ambiguous ones',
  parseDurationMs,
  {
    '0': 0,
    '90': 90_000,
    '1h30m': 5_400_000,
    '1h 30min': 5_400_000,
    '7 days': 7 * dayMs,
    '1w': 7 * dayMs,
    '7D': 7 * dayMs,
  },
  ['6M', '1 month', '1y', '1h30', '1m15d', '1h1h', '1,5h', '-1s', 'h', '1:30'],
);

examples(
  'booleans have the usual spellings',
  parseBoolean,
  { '1': true, True: true, YES: true, on: true, '0': false, no: false, 'Off ': false },
  ['2', 'maybe'],
);

examples(
  'addresses are host:port',
  splitAddress,
  {
    'db_1.example:7600': { host: 'db_1.example', port: 7600 },
    '[::1]:0': { host: '::1', port: 0 },
  },
  ['http://a:1', 'a:1/', '::1:7600', 'a:65536', 'a b:1', 'a'],
);

examples(
  'a time is an ISO date in UTC, a Unix time or an age',
  (text) => parseTimeOrAge(text, nowMs),
  {
    '2026-12-24': nowMs - dayMs,
    '2026-12-24 00:00': nowMs - dayMs,
    '2026-12-24 01:00:00 +0100': nowMs - dayMs,
    '2026-12': Date.UTC(2026, 11),
    '20261224': nowMs - dayMs,
    '1798000000': 1_798_000_000_000,
    '1798000000123': 1_798_000_000_123,
    '31536000s': nowMs - 365 * dayMs,
    '10m': nowMs - 600_000,
  },
  [
    '01.12.2026',
    '12/01/2026',
    'Dec 24',
    '2026-02-30',
    '20260230',
    '2026-13-01',
    '202612240000',
    '0',
    '7',
    ' 1.5 ',
    '2026',
    '60000',
    '20261324',
  ],
);

examples(
  'RFC 3339 requires a zone and a real date',
  parseRfc3339,
  {
    '2028-02-29t00:00:00.123456z': Date.UTC(2028, 1, 29) + 123,
    '2016-12-31T23:59:60Z': Date.UTC(2017, 0),
  },
  [
    '2026-12-24T00:00:00',
    '2026-12-24',
    '2026-02-29T00:00:00Z',
    '2026-12-24T24:00:00Z',
    '2026-12-24T12:00:60Z',
    '2026-12-24T00:00:00+24:00',
  ],
);

t.test('sizes accepted by 0.1.0 keep their meaning', async () => {
  const units = {
    '': 1,
    B: 1,
    KB: 1e3,
    MB: 1e6,
    GB: 1e9,
    KiB: 2 ** 10,
    MiB: 2 ** 20,
    GiB: 2 ** 30,
  };
  const sizes = fc
    .constantFrom(...Object.entries(units))
    .chain(([name, unit]) =>
      fc.tuple(
        fc.stringMatching(/^\d{1,6} {0,2}$/),
        fc.mixedCase(fc.constant(name)),
        fc.constant(unit),
      ),
    );
  fc.assert(
    fc.property(
      sizes,
      ([count, name, unit]) => parseSizeBytes(count + name) === Number(count) * unit,
    ),
    { numRuns: 1000 },
  );
});

t.test('durations accepted by 0.1.0 keep their meaning', async () => {
  const units = { '': 1000, ms: 1, s: 1000, m: 60_000, h: 3_600_000, d: dayMs };
  const counts = fc.stringMatching(/^\d{1,7}(\.\d{1,5})?$/);
  fc.assert(
    fc.property(counts, fc.constantFrom(...Object.entries(units)), (count, [name, unit]) => {
      const expected = Math.round(Number(count) * unit);
      return (
        parseDurationMs(count + name) === expected &&
        parseTimeOrAge(count + name, nowMs) === (name === '' ? undefined : nowMs - expected) &&
        parseDurationMs(formatDuration(expected)) === expected
      );
    }),
    { numRuns: 1000 },
  );
});

t.test('timestamps with a zone agree with Date.parse', async () => {
  const dates = fc.date({
    min: new Date('0000-01-01'),
    max: new Date('9999-12-31'),
    noInvalidDate: true,
  });
  const zones = fc.stringMatching(/^(Z|[+-][01]\d:[0-5]\d)$/);
  fc.assert(
    fc.property(dates, zones, (date, zone) => {
      const text = date.toISOString().replace('Z', zone);
      return (
        parseRfc3339(text) === Date.parse(text) && parseTimeOrAge(text, 0) === Date.parse(text)
      );
    }),
    { numRuns: 1000 },
  );
});

t.test('connect accepts hosts and gRPC targets, and rejects URLs', async (t) => {
  const hosts = fc.oneof(
    fc.domain(),
    fc.ipV4(),
    fc.ipV6().map((host) => `[${host}]`),
  );
  const prefixes = fc.constantFrom('', 'dns:', 'dns:///', 'ipv4:');
  fc.assert(
    fc.property(prefixes, hosts, fc.integer({ min: 1, max: 65_535 }), (prefix, host, port) => {
      const address = `${prefix}${host}:${port}`;
      return parseAddresses(` ${address},`).join() === address;
    }),
  );
  t.throws(() => parseAddresses('http://me:secret@127.0.0.1:7600'), {
    code: 'INVALID_ARGUMENT',
    message: "invalid address 'http://***@127.0.0.1:7600': use host:port, without a URL scheme",
  });
});
