/** Conditional appends and a replay of all events, on three nodes of LogLog and of synced JetStream. */
import { Command } from 'commander';
import { mkdtemp } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { countRange, number } from '../../test/support/command-line.js';
import { runProgram, tell } from '../command.js';
import type { Defer } from '../jobs/backends.js';
import { startClusterFor } from '../keys/clusters.js';
import { median, pairedRatio, ratioText } from '../ratio.js';
import { table } from '../report.js';
import { inDirectory } from '../run.js';
import { jetStreamStore, loglogStore } from './stores.js';
import {
  conditionalTurn,
  during,
  eventOf,
  eventsPerOrder,
  fill,
  inFlight,
  rateOf,
  replayTurn,
  writers,
} from './turns.js';

interface Flags {
  readonly clients: string;
  readonly orders: number;
  readonly open: number;
  readonly rounds: number;
  readonly seconds: number;
}

const command = new Command('event-store')
  .description('compares an event store on streams with one on JetStream')
  .requiredOption(
    '--clients <directory>',
    'where @nats-io/transport-node and @nats-io/jetstream are installed',
  )
  .addOption(
    number('--orders <count>', `orders of ${eventsPerOrder} events to replay`, countRange, 100_000),
  )
  .addOption(number('--open <count>', 'orders whose events are interleaved', countRange, 1000))
  .addOption(number('--rounds <count>', 'turns of each system', countRange, 7))
  .addOption(number('--seconds <count>', 'duration of a turn of appends', countRange, 2));

/** The two sides take turns in alternating order, after one round of warm-up. */
async function row(
  name: string,
  rounds: number,
  turns: readonly (() => Promise<number>)[],
): Promise<string[]> {
  const sides = turns.map((turn) => ({ turn, rates: [] as number[] }));
  for (let round = 0; round <= rounds; round += 1)
    for (const { turn, rates } of round % 2 === 0 ? sides : sides.toReversed())
      rates.push(await turn());
  const [ours = [], theirs = []] = sides.map(({ rates }) => rates.slice(1));
  const cells = [
    name,
    ...[ours, theirs].map((rates) => median(rates).toFixed(0)),
    ratioText(pairedRatio(ours, theirs)),
  ];
  tell(cells.join(' | '));
  return cells;
}

async function measure(directory: string, defer: Defer, flags: Flags): Promise<string[][]> {
  const { clients, orders, open, rounds, seconds } = flags;
  const optionsOf = async (name: string) => ({
    directory: await mkdtemp(join(directory, name)),
    defer,
    clients,
    isRemote: false,
  });
  const loglog = await startClusterFor('loglog', await optionsOf('loglog'), loglogStore);
  const jetStream = await startClusterFor('nats', await optionsOf('nats'), jetStreamStore);
  if (loglog === undefined || jetStream === undefined)
    throw new Error('nats-server is not installed; see bench/README.md');
  const stores = [loglog, jetStream];
  const conditional = stores.map((store) => () => conditionalTurn(store, seconds));
  const rows = [
    await row(`conditional appends, ${writers} writers ÷ JetStream`, rounds, conditional),
  ];
  const groups = ['written', 'plain'] as const;
  for (const group of groups) await fill(loglog, group, open, open, 1);
  const unconditional = groups.map(
    (group) => () =>
      rateOf(inFlight, during(seconds), (_, call) =>
        loglog.append(group, `o${call % open}`, eventOf('', call)),
      ),
  );
  rows.push(
    await row(`appends with a feed, ${inFlight} in flight ÷ without`, rounds, unconditional),
  );
  for (const store of stores) await fill(store, 'replayed', orders, open, eventsPerOrder);
  const replays = stores.map((store) => () => replayTurn(store, orders * eventsPerOrder));
  return [...rows, await row('replay ÷ JetStream', Math.min(rounds, 3), replays)];
}

await runProgram(command, async (flags: Flags) => {
  const rows = await inDirectory(tmpdir(), 'event-store', async (directory) => {
    const cleanups: (() => unknown)[] = [];
    try {
      return await measure(directory, (cleanup) => void cleanups.push(cleanup), flags);
    } finally {
      for (const cleanup of cleanups.reverse()) await cleanup();
    }
  });
  console.log(table([['events per second', 'LogLog', 'other', 'ratio'], ...rows]).join('\n'));
});
