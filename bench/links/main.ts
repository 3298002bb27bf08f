/** `npm run bench -- links`: append throughput when network links are the bottleneck. */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { Command, InvalidArgumentError } from 'commander';
import { countRange, number, secondsRange } from '../../test/support/command-line.js';
import { repositoryRoot } from '../../test/project/repository.js';
import { invocation, names, runProgram, tell } from '../command.js';
import { checkDisk, idleMachine } from '../machine.js';
import { versionOf } from '../servers.js';
import type { Results, Row, Scenario } from './results.js';
import { clientLinks, combine, linkWorkloads, markdownOf } from './results.js';
import { runScenario } from './run.js';
import type { SystemName } from './systems.js';
import { systemNames } from './systems.js';

interface Flags {
  readonly nodes?: readonly string[];
  readonly client?: readonly Scenario['client'][];
  readonly only?: readonly string[];
  readonly peers?: readonly SystemName[];
  readonly mbit: number;
  readonly clientMbit?: number;
  readonly clients: number;
  readonly warmUp: number;
  readonly seconds: number;
  readonly clientCheckout?: string;
  readonly nodeCheckout?: string;
  readonly json?: string;
  readonly directory: string;
}

const script = 'links';
const sizes = ['3', '5'];
const workloadNames = linkWorkloads.map(({ name }) => name);
const programs = { jetstreamSynced: 'nats-server', etcd: 'etcd' };
const mbitRange = { min: 1, max: 100_000 };

const command = new Command(script)
  .description('measures appends over limited links between network namespaces; requires root')
  .argument('[file...]', 'combine these --json outputs instead of measuring')
  .addOption(names('--nodes <count,...>', 'cluster sizes', sizes))
  .addOption(names('--client <link,...>', "the client's link", clientLinks))
  .addOption(names('--only <name,...>', 'workloads', workloadNames))
  .addOption(names('--peers <name,...>', 'systems', systemNames))
  .addOption(number('--mbit <rate>', "Mbit/s of each node's link", mbitRange, 100))
  .addOption(number('--client-mbit <rate>', 'Mbit/s of a limited client, if different', mbitRange))
  .addOption(number('--clients <count>', 'clients that each run the workload', countRange, 1))
  .addOption(number('--warm-up <seconds>', 'duration of a warm-up', secondsRange, 3))
  .addOption(number('--seconds <count>', 'seconds of all turns of a system', secondsRange, 6))
  .option('--client-checkout <directory>', "another build of LogLog's client", builtCheckout)
  .option('--node-checkout <directory>', "another build of LogLog's nodes", builtCheckout)
  .option('--json <file>', 'write the results to this file')
  .option('--directory <directory>', 'a directory on the disk to measure', tmpdir());

async function main(flags: Flags, signal: AbortSignal): Promise<void> {
  const files = command.args;
  const results = files.length > 0 ? combine(files.map(readResults)) : await measure(flags, signal);
  process.stdout.write(markdownOf(results));
  if (flags.json !== undefined) writeFileSync(flags.json, `${JSON.stringify(results)}\n`);
}

async function measure(flags: Flags, signal: AbortSignal): Promise<Results> {
  const { mbit, clientMbit = mbit, clients, warmUp: warmUpSeconds, seconds, directory } = flags;
  await checkDisk(directory);
  const { present, versions } = await findInstalled(flags.peers ?? systemNames);
  const settings = { mbit, clientMbit, clients, warmUpSeconds, seconds, versions };
  const machine = await idleMachine(directory);
  const shared = {
    ...settings,
    // Large entries need the least CPU time, so they run while the nodes' code is being compiled.
    workloads: linkWorkloads.filter(({ name }) => flags.only?.includes(name) ?? true).toReversed(),
    checkout: flags.clientCheckout ?? repositoryRoot,
    nodeCheckout: flags.nodeCheckout ?? repositoryRoot,
    directory,
    signal,
  };
  const rows: Row[] = [];
  for (const client of new Set(flags.client ?? clientLinks)) {
    for (const size of new Set(flags.nodes ?? sizes)) {
      const scenario = { nodes: Number(size), client };
      await runScenario({
        ...shared,
        ...scenario,
        systems: present,
        onSample(sample) {
          rows.push({ ...scenario, ...sample });
          const rate = `${(sample.bytesPerSecond / 1e6).toFixed(2)} MB/s`;
          tell(`${client} client, ${size} nodes, ${sample.system}, ${sample.workload}: ${rate}`);
        },
      });
    }
  }
  const day = new Date().toISOString().slice(0, 10);
  return { day, machine: machine(), commands: [invocation(script)], settings, rows };
}

async function findInstalled(
  chosen: readonly SystemName[],
): Promise<{ present: SystemName[]; versions: string[] }> {
  const present: SystemName[] = [];
  const versions: string[] = [];
  for (const name of systemNames.filter((one) => chosen.includes(one))) {
    if (name !== 'loglog') {
      const version = await versionOf(programs[name], ['--version']);
      if (version === undefined) {
        tell(`${programs[name]} is not installed and is left out: see bench/README.md`);
        continue;
      }
      versions.push(version);
    }
    present.push(name);
  }
  if (present.length === 0) throw new Error('none of the chosen systems is installed');
  return { present, versions };
}

function builtCheckout(directory: string): string {
  if (existsSync(join(directory, 'dist', 'index.js'))) return resolve(directory);
  throw new InvalidArgumentError('Expected a checkout of LogLog in which `npm run build` has run.');
}

function readResults(file: string): Results {
  try {
    const results = JSON.parse(readFileSync(file, 'utf8')) as Results;
    const missing = ['commands', 'settings', 'rows'].find((field) => !(field in results));
    if (missing !== undefined) throw new Error(`the field '${missing}' is missing`);
    return results;
  } catch (cause) {
    throw new Error(`cannot read results of ${script} from ${file}`, { cause });
  }
}

await runProgram(command, main);
