import t from 'tap';
import type { Results, Row } from '../../../bench/links/results.js';
import { combine, markdownOf } from '../../../bench/links/results.js';

function resultsOf(client: Row['client'], ours: number, theirs: number): Results {
  const row = { nodes: 3, client, workload: '16KiB-64', copies: 1.5, driverCores: 0.1 };
  return {
    day: '2026-01-01',
    machine: 'a machine',
    commands: [`npm run bench -- links --client ${client}`],
    settings: {
      mbit: 100,
      clientMbit: 100,
      clients: 1,
      warmUpSeconds: 3,
      seconds: 4,
      versions: [],
    },
    rows: [
      { ...row, system: 'loglog', bytesPerSecond: ours, rates: [0.9 * ours, ours, 2 * ours] },
      {
        ...row,
        system: 'jetstreamSynced',
        bytesPerSecond: theirs,
        rates: [theirs, theirs, 2 * theirs],
      },
    ],
  };
}

const unlimited = resultsOf('unlimited', 10e6, 5e6);
const limited = resultsOf('limited', 4e6, 5e6);

t.test('the report shows both cases with their commands, and marks losses', async (t) => {
  const report = markdownOf(combine([limited, unlimited]));
  t.match(report, '| 3 | `16KiB-64` | 10.00 | 5.00 | – | 2.00 (1.80–2.00) | – | 1.5 |');
  t.match(report, '| 3 | `16KiB-64` | 4.00 | 5.00 | – | **0.80 (0.72–0.80)** | – | 1.5 |');
  t.match(report, /--client limited\n.*--client unlimited/);
});

t.test('results that overlap or have different settings are not combined', async (t) => {
  t.throws(() => combine([limited, limited]), /the same measurement/);
  const faster = { ...unlimited, settings: { ...unlimited.settings, mbit: 1000 } };
  t.throws(() => combine([limited, faster]), /different settings/);
});
