/** `loglog cat`: writes the bytes of a range, exactly as they were appended. */
import { Command, Option } from 'commander';
import type { Client } from '../../index.js';
import { LogLogError } from '../../proto/errors.js';
import { isPosition, offsetOfPosition } from '../../proto/position.js';
import type { ClusterOptions, NodeOption } from '../shared/command-options.js';
import {
  clusterOption,
  examples,
  lineageOption,
  logOption,
  nodeOption,
  parsePlace,
  parsePosition,
  timeoutOption,
  withClient,
  withinDeadline,
} from '../shared/command-options.js';
import type { OutputFrame } from '../shared/frames.js';
import { frameEntry, outputFrames } from '../shared/frames.js';
import { Output } from '../shared/output.js';
import { tuneV8 } from '../shared/v8.js';

interface CatCommandOptions extends ClusterOptions, NodeOption {
  readonly from: string | number;
  readonly lineage?: number;
  readonly to?: string | number;
  readonly frame: OutputFrame;
  readonly verify?: true;
}

export function catCommand(): Command {
  return new Command('cat')
    .summary('write entries as raw bytes')
    .description('Write entries to standard output, byte for byte as they were appended.')
    .addOption(
      new Option('--from <position>', "start after this position, at an offset, or at the 'start'")
        .argParser(parsePosition)
        .default('start'),
    )
    .addOption(
      new Option(
        '--to <position>',
        'stop at this position or offset (default: the current end)',
      ).argParser(parsePlace),
    )
    .addOption(
      new Option(
        '--frame <frame>',
        'entry framing: none, a trailing newline, or a 32-bit length prefix',
      )
        .choices(outputFrames)
        .default('none'),
    )
    .option('--verify', 'verify SHA-256 digests and the hash chain')
    .addOption(lineageOption())
    .addOption(nodeOption())
    .addOption(clusterOption())
    .addOption(logOption())
    .addOption(timeoutOption('the whole command'))
    .addHelpText(
      'after',
      examples('loglog cat > backup.tar', 'loglog cat --frame u32 --node n2 | sha256sum'),
    )
    .action((options: CatCommandOptions) =>
      withClient(options, (client) =>
        withinDeadline(options.timeout, (signal) => cat(client, options, signal)),
      ),
    );
}

async function cat(client: Client, options: CatCommandOptions, signal: AbortSignal): Promise<void> {
  tuneV8();
  const { from, lineage, to, node, verify } = options;
  const offsetOf = (place?: string | number): number =>
    isPosition(place) ? offsetOfPosition(place) : Number(place);
  if (offsetOf(from) > offsetOf(to))
    throw new LogLogError('CONFIG_INVALID', `--from ${from} must not be after --to ${to}`);
  const output = new Output();
  try {
    for await (const entry of client.read({ from, lineage, to, node, verify, signal })) {
      const waiting = output.writeAll(frameEntry(entry.data, options.frame));
      if (waiting !== undefined) await waiting;
      if (output.closed) break;
    }
  } finally {
    await output.flush();
  }
}
