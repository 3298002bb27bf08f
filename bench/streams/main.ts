/** `npm run bench -- streams`: LogLog and Ursula over HTTP, or with `--url` any Durable Streams server. */
import { Command, InvalidArgumentError, Option } from 'commander';
import { names, runProgram } from '../command.js';
import type { Contender, ContenderName } from '../contender.js';
import type { ContestFlags } from '../contest.js';
import { addContestOptions, printResults, runContest } from '../contest.js';
import { ursula } from '../peers/ursula.js';
import { inDirectory } from '../run.js';
import { streamWorkloads } from '../workloads.js';
import { loglogStreams } from './loglog-streams.js';
import { measureMemory } from './memory.js';
import { streamsLoad } from './stream-load.js';

interface Flags extends ContestFlags {
  readonly url?: string;
}

const script = 'streams';
const coldSeconds = 6;
const rows = [...streamWorkloads.map(({ name }) => name), 'memory'];

const command = new Command(script)
  .description('measures appends to streams over HTTP, append-to-SSE latency and peak memory')
  .addOption(names('--only <name,...>', 'rows', rows))
  .addOption(names<ContenderName>('--peers <name,...>', 'systems', ['loglog', 'ursula']))
  .addOption(
    new Option('--url <url>', 'measure a running server, such as http://127.0.0.1:4437/v1/stream')
      .argParser(parseUrl)
      .conflicts('peers'),
  );

async function main(flags: Flags, signal: AbortSignal): Promise<void> {
  const { url, only = rows, peers = ['loglog'] } = flags;
  const contenders = url === undefined ? [loglogStreams, ursula] : [serverAt(url)];
  const workloads = streamWorkloads.filter(({ name }) => only.includes(name));
  const results = await runContest(script, contenders, workloads, flags, signal, coldSeconds);
  const hasMemory = url === undefined && only.includes('memory') && peers.includes('loglog');
  const appendix = hasMemory
    ? await inDirectory(flags.directory, 'memory', (own) => measureMemory(own, signal))
    : '';
  printResults({ ...results, appendix }, flags);
}

function serverAt(url: string): Contender {
  return {
    name: 'external',
    notes: 'Started separately and not emptied between measurements, with any number of nodes.',
    version: async () => url,
    start: async () => ({
      prepare: (workload) => streamsLoad([url], workload),
      stop: async () => {},
    }),
  };
}

function parseUrl(text: string): string {
  if (URL.canParse(text) && text.startsWith('http://')) return text.replace(/\/+$/, '');
  throw new InvalidArgumentError('Expected a URL that begins with http://.');
}

await runProgram(addContestOptions(command), main);
