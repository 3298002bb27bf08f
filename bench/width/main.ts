/** The cost of each feature through each interface, at a usual size and at ten times that. */
import { Command } from 'commander';
import { tmpdir } from 'node:os';
import { resolve } from 'node:path';
import { names, runProgram, tell } from '../command.js';
import { table } from '../report.js';
import { inDirectory } from '../run.js';
import type { Cell } from './cell.js';
import { measureCell } from './cell.js';
import type { Interface } from './feature.js';
import { interfaces, supports } from './feature.js';
import { features } from './features.js';
import type { Usage } from './usage.js';

interface Flags {
  readonly checkouts: readonly string[];
  readonly directory: string;
  readonly only?: readonly string[];
  readonly interfaces?: readonly Interface[];
}

const factor = 10;

const command = new Command('width')
  .description('measures CPU time, peak memory, and bytes written and sent, for every feature')
  .option('--checkouts <directory...>', 'built checkouts, which take turns', ['.'])
  .option('--directory <path>', 'where the nodes store their data', tmpdir())
  .addOption(names('--only <names>', 'features', Object.keys(features)))
  .addOption(names('--interfaces <names>', 'interfaces', interfaces));

const columns: readonly (readonly [title: string, keyof Usage, unit: number, digits: number])[] = [
  ['CPU, ms', 'cpuMs', 1, 0],
  ['peak, MiB', 'peakBytes', 2 ** 20, 0],
  ['written, MB', 'writtenBytes', 1e6, 2],
  ['sent, MB', 'sentBytes', 1e6, 2],
];

function figures(usual: Usage, large: Usage): string[] {
  return columns.map(([, name, unit, digits]) => {
    if (usual[name] === 0 && large[name] === 0) return '0';
    const growth = usual[name] > 0 ? ` (× ${(large[name] / usual[name]).toFixed(1)})` : '';
    return [usual, large].map((each) => (each[name] / unit).toFixed(digits)).join(' → ') + growth;
  });
}

/** A checkout may lack a feature. The other cells are still measured. */
async function measureSizes(cell: Cell, signal: AbortSignal): Promise<string[]> {
  const measure = (size: number): Promise<Usage> =>
    inDirectory(cell.directory, 'width', (directory) =>
      measureCell({ ...cell, size, directory }, signal),
    );
  try {
    return figures(await measure(cell.size), await measure(factor * cell.size));
  } catch (error) {
    signal.throwIfAborted();
    // A process that a signal has ended prints nothing.
    const { signal: endedBy } = error as { readonly signal?: string | null };
    tell(`${String(error)}${endedBy ? `ended by ${endedBy}` : ''}`);
    process.exitCode = 1;
    return columns.map(() => 'failed');
  }
}

await runProgram(command, async (flags: Flags, signal) => {
  const head = ['feature', 'size', 'expected growth', 'interface', 'checkout'];
  console.log(table([[...head, ...columns.map(([title]) => title)]]).join('\n'));
  for (const [name, feature] of Object.entries(features)) {
    if (flags.only?.includes(name) === false) continue;
    const { size, unit, isFixedWork } = feature;
    for (const each of (flags.interfaces ?? interfaces).filter((one) => supports(feature, one)))
      for (const checkout of flags.checkouts) {
        const cell = { feature: name, interface: each, size, directory: flags.directory };
        const results = await measureSizes({ ...cell, checkout: resolve(checkout) }, signal);
        const growth = `× ${isFixedWork ? 1 : factor}`;
        console.log(table([[name, `${size} ${unit}`, growth, each, checkout, ...results]])[0]);
      }
  }
});
