/** What `loglog restore` prints. Programs parse it, so each combination of flags keeps the form that it was released with. */
import type { RestoredContents, RestoredDirectory } from '../../../embed/restored.js';
import { countedMax } from '../../../embed/restored.js';
import type { RestoreRequest, RestoreResult, StoredLog } from '../../../server/index.js';
import { storedReplicas, systemDisk } from '../../../server/index.js';
import type { JsonOption } from '../../shared/command-options.js';
import { adoptionAdvice } from '../../shared/log-selection.js';
import { printResult } from '../../shared/output.js';

export function reportLog(
  options: JsonOption,
  { name, location }: StoredLog,
  restored: RestoreResult,
): Promise<void> {
  return printResult(
    options,
    { log: name, ...restored },
    `restored log ${name} up to offset ${restored.endOffset}`,
    ...archiveLines(location, restored),
  );
}

/** The form for a command with `--data`, `--id` and `--cluster-name`. */
export async function reportNode(
  options: JsonOption,
  { source, data, id, clusterName }: RestoreRequest,
  { restored, isDefaultOnly, contents }: RestoredDirectory,
): Promise<void> {
  const replicas = isDefaultOnly === true || contents ? [] : await storedReplicas(systemDisk, data);
  await printResult(
    options,
    restored,
    `${id} is the only member of ${clusterName}; restored up to offset ${restored.endOffset}`,
    ...archiveLines(source, restored),
    ...(replicas.some((each) => !each.isRegistered) ? [adoptionAdvice('--all')] : []),
  );
}

export async function reportContents(
  options: JsonOption,
  { source, data, id, clusterName }: RestoreRequest,
  restored: RestoreResult,
  contents: RestoredContents,
  backupTimeMs: number | undefined,
): Promise<void> {
  const timeMs = 'lastTimeMs' in restored ? restored.lastTimeMs : backupTimeMs;
  const time = timeMs === undefined ? undefined : new Date(timeMs).toISOString();
  const counts = Object.entries({ ...contents.application, 'named logs': contents.logs }).map(
    ([kind, count]) => `${kind}: ${count === countedMax ? 'at least ' : ''}${count}`,
  );
  await printResult(
    options,
    {
      ...restored,
      directory: data,
      id,
      clusterName,
      time,
      logs: contents.logs,
      ...contents.application,
    },
    `restored ${data} as node ${id} of cluster ${clusterName}, as of ${time ?? 'the last backup'}`,
    counts.join(', '),
    ...archiveLines(source, restored).slice(1),
    'later changes are undone: deleted keys and sessions are back, and jobs that have finished since run again',
  );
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
