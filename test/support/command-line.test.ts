import { Command } from 'commander';
import t from 'tap';
import { countRange, number, seedRange, seeds } from './command-line.js';

function parse(...args: readonly string[]): unknown {
  const quiet = { writeErr: () => undefined };
  return new Command()
    .configureOutput(quiet)
    .exitOverride()
    .addOption(number('--seed <number>', 'a seed', seedRange))
    .addOption(number('--count <number>', 'how many', countRange, 7))
    .addOption(seeds('--seeds <first-last>', 'several seeds'))
    .parse(args, { from: 'user' })
    .opts();
}

t.test('numbers and ranges of seeds are parsed', async (t) => {
  t.same(parse(), { count: 7 });
  t.same(parse('--seed', '0', '--count', '1'), { seed: 0, count: 1 });
  t.same(parse('--seeds', '17'), { count: 7, seeds: { first: 17, last: 17 } });
  t.same(parse('--seeds', '1-9'), { count: 7, seeds: { first: 1, last: 9 } });
});

t.test('what is neither is rejected, with what is allowed', async (t) => {
  const whole = /argument '.*' is invalid\. It is a whole number from \d+ to \d+\.$/;
  for (const text of ['x', '', '1.5', '1e3', '-1', String(2 ** 32)]) {
    t.throws(() => parse('--seed', text), { message: whole }, text);
  }
  t.throws(() => parse('--count', '0'), { message: whole });
  t.throws(() => parse('--seeds', '1-x'), { message: whole });
  for (const text of ['2-1', '1-2-3']) {
    t.throws(() => parse('--seeds', text), {
      message: /It is a seed, or the first and the last of several\.$/,
    });
  }
});
