/** What `loglog restore` prints. In JSON, that is one object. */
import type { RestoredDirectory } from '../../../embed/restored.js';
import { countedMax } from '../../../embed/restored.js';
import type { RestoreRequest, RestoreResult, StoredLog } from '../../../server/index.js';
import type { JsonOption } from '../../shared/command-options.js';
import { printResult } from '../../shared/output.js';

export function reportLog(
  options: JsonOption,
  request: RestoreRequest,
  { name, location }: StoredLog,
  restored: RestoreResult,
): Promise<void> {
  return printResult(
    options,
    { log: name, ...resultOf(request, restored) },
    `restored log ${name} up to offset ${restored.endOffset}`,
    ...archiveLines(location, restored),
  );
}

export function reportDirectory(
  options: JsonOption,
  request: RestoreRequest,
  { restored, timeMs, contents }: RestoredDirectory,
): Promise<void> {
  const { source, data, id, clusterName } = request;
  const result = resultOf(request, restored, timeMs);
  const counts = Object.entries(
    contents ? { ...contents.application, 'named logs': contents.logs } : {},
  ).map(([kind, count]) => `${kind}: ${count === countedMax ? 'at least ' : ''}${count}`);
  return printResult(
    options,
    { ...result, logs: contents?.logs, ...contents?.application },
    `restored ${data} as node ${id} of cluster ${clusterName}, as of ${result.time}`,
    contents ? counts.join(', ') : `only the default log, up to offset ${restored.endOffset}`,
    ...archiveLines(source, restored).slice(1),
    contents
      ? 'later changes are undone: deleted keys and sessions are back, and jobs that have finished since run again'
      : 'later changes of that log are undone',
  );
}

function resultOf(
  { data, id, clusterName }: RestoreRequest,
  restored: RestoreResult,
  timeMs = restored.lastTimeMs,
): RestoreResult & Record<'directory' | 'id' | 'clusterName' | 'time', string> {
  const time = new Date(timeMs).toISOString();
  return { ...restored, directory: data, id, clusterName, time };
}

function archiveLines(url: string, restored: RestoreResult): string[] {
  if (!('localOffset' in restored)) return [];
  const { firstOffset, localOffset, lastTimeMs } = restored;
  const lines = [
    `the log begins at offset ${firstOffset}, and was last written at ${new Date(lastTimeMs).toISOString()}`,
  ];
  if (firstOffset < localOffset) {
    lines.push(
      `offsets before ${localOffset} are read from ${url}; start the node with --archive to give it its own copy`,
    );
  }
  return lines;
}
