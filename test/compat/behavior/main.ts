/** Prints the cases in which two releases behave differently, and exits with 1 if there are any. */
import { isDeepStrictEqual } from 'node:util';
import { Command, InvalidArgumentError } from 'commander';
import type { Version } from '../releases.js';
import { buildRelease, current, findVersion, versions } from '../releases.js';
import { behaviorCases } from './cases.js';
import { outcomeOn, withTeardown } from './stage.js';

function parseRelease(text: string): Version {
  const version = findVersion(text);
  if (version !== undefined) return version;
  throw new InvalidArgumentError(`Use one of ${versions.join(', ')}, or its commit.`);
}

const command = new Command('behavior')
  .description('runs the same programs on two releases, and compares results and exit statuses')
  .argument('<earlier>', 'a version or its commit', parseRelease)
  .argument('[later]', 'by default, the working tree', parseRelease)
  .option('--only <text>', 'the cases whose name contains this text', '')
  .parse();
const [earlier, later] = command.processedArgs as [Version, Version?];
const selected = behaviorCases.filter(({ name }) => name.includes(command.opts()['only']));
if (selected.length === 0) command.error('error: --only matches no case');

await withTeardown(async (t) => {
  const releases = [await buildRelease(t, earlier), later ? await buildRelease(t, later) : current];
  for (const each of selected) {
    if (each.skip) {
      console.log(`skipped: ${each.name}: ${each.skip}`);
      continue;
    }
    const outcomes: string[][] = [];
    for (const release of releases) outcomes.push(await outcomeOn(release, each));
    const isSame = isDeepStrictEqual(outcomes[0], outcomes[1]);
    if (!isSame) process.exitCode = 1;
    const isExpected = isSame && isDeepStrictEqual(outcomes[0], each.expected);
    console.log(`${isExpected ? 'same' : isSame ? 'BOTH WRONG' : 'DIFFERENT'}: ${each.name}`);
    if (isExpected) continue;
    for (const [index, { name }] of releases.entries())
      console.log(`  ${name}: ${outcomes[index]?.join('; ')}`);
  }
});
