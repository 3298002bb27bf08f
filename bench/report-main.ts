/** `npm run bench:report -- FILE...`: regenerates the tables and the chart from saved results. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Command } from 'commander';
import { repositoryRoot } from '../test/project/repository.js';
import { chartOf } from './chart.js';
import { runProgram } from './command.js';
import type { SavedResults } from './report.js';
import { markdownOf, writeReport } from './report.js';

const command = new Command('bench:report')
  .description('writes saved results to docs/BENCHMARKS.md and draws docs/benchmarks.svg')
  .argument('<file...>', 'the --json output of bench:peers and of bench:streams');

async function main(): Promise<void> {
  const saved = command.args.map(readResults);
  if (new Set(saved.map(({ script }) => script)).size < saved.length) {
    throw new Error('two files come from the same benchmark; pass one file per benchmark');
  }
  const chart = chartOf(saved.flatMap(({ workloads }) => workloads));
  for (const results of saved) await writeReport(results.script, markdownOf(results));
  writeFileSync(join(repositoryRoot, 'docs', 'benchmarks.svg'), chart);
}

function readResults(file: string): SavedResults {
  try {
    const results = JSON.parse(readFileSync(file, 'utf8')) as SavedResults;
    const missing = ['script', 'context', 'workloads'].find((field) => !(field in results));
    if (missing !== undefined) throw new Error(`the field '${missing}' is missing`);
    return results;
  } catch (cause) {
    throw new Error(`cannot read benchmark results from ${file}`, { cause });
  }
}

await runProgram(command, main);
