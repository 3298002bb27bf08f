/** Runs liveness scenarios, and prints the longest pause of each caller and feature. */
import { parseArgs } from 'node:util';
import { scenarios, sizeOf } from './scenarios.js';

const usage = `usage: node dist/test/simulation/liveness/main.js PATTERN [SEED...] [--only key,lock] [--verbose | --brief]
PATTERN is a regular expression that selects among: ${[...scenarios.keys()].join(' ')}`;

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { only: { type: 'string' }, verbose: { type: 'boolean' }, brief: { type: 'boolean' } },
});
const [pattern = '^$', ...seeds] = positionals;
const selected = [...scenarios].filter(([name]) => new RegExp(pattern).test(name));
if (selected.length === 0) {
  console.error(usage);
  process.exitCode = 2;
}
for (const [name, scenario] of selected) {
  for (const seed of seeds.length > 0 ? seeds.map(Number) : [1]) {
    const print = values.verbose ? console.log : undefined;
    const { table, violations } = await scenario({
      seed,
      size: sizeOf(seed),
      only: values.only?.split(','),
      print,
    });
    console.log(`${name}, seed ${seed}: ${violations.length} violations`);
    if (!values.brief) console.log(table);
    // The table already marks the pauses.
    const listed = values.brief
      ? violations.slice(0, 4)
      : violations.filter((line) => !line.includes(': paused for '));
    for (const line of listed) console.log(`  ${line}`);
    if (violations.length > 0) process.exitCode = 1;
  }
}
