/** `loglog streams feeds`. */
import type { Command } from 'commander';
import { feedRows } from '../../../client/checks/consumer-rows.js';
import { internal } from '../../../client/internal.js';
import { withinLimits } from '../../../common/call-scope.js';
import { systemClock } from '../../../common/system.js';
import { formatSize } from '../../../common/wording.js';
import { callTimeoutMs } from '../../shared/command-options.js';
import { consumerLines, prefixCell } from '../../shared/consumer-table.js';
import { formatTable, printResult } from '../../shared/output.js';
import type { StreamsCommandOptions } from './stream-data.js';
import { streamsSubcommand, withStreams } from './stream-data.js';

export function feedsSubcommand(): Command {
  return streamsSubcommand('feeds', 'loglog streams feeds')
    .summary('list feeds and their consumers')
    .description(
      'Print the prefix, state, creation time and index size of each feed, and the lag of its consumers.',
    )
    .action((options: StreamsCommandOptions) =>
      withStreams(options, async (streams) => {
        const limits = { timeoutMs: options.timeout ?? callTimeoutMs };
        const found = await withinLimits(systemClock, 'listing the feeds', limits, (signal) =>
          streams[internal].feeds().list(signal),
        );
        const feeds = found.map((feed) => {
          const { prefix, timeMs, indexBytes, isIndexing } = feed;
          const createdAt = new Date(timeMs).toISOString();
          return { prefix, createdAt, indexBytes, isIndexing, consumers: feedRows(feed) };
        });
        const rows = feeds.map(({ prefix, createdAt, indexBytes, isIndexing, consumers }) => [
          prefixCell(prefix),
          isIndexing ? 'indexing' : 'ready',
          createdAt,
          formatSize(indexBytes),
          `${consumers.length}`,
        ]);
        await printResult(
          options,
          { feeds },
          ...formatTable([['feed', 'state', 'created', 'index', 'consumers'], ...rows], 3),
          ...consumerLines({ rows: feeds.flatMap(({ consumers }) => consumers), unchecked: [] }),
        );
      }),
    );
}
