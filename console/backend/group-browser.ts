/** Reads consumer groups for one caller, who sees a group only with the permission to read all of its logs. */
import { internal } from '../../client/internal.js';
import { kindOf } from '../../common/data-kind.js';
import { shown } from '../../common/option-types.js';
import { LogLogError } from '../../proto/errors.js';
import type { Allowed } from '../../server/index.js';
import { coversLog, defaultLog } from '../../server/index.js';
import type { Streams } from '../../streams/streams.js';
import type { Backlog } from '../../streams/workers/backlogs.js';
import type { GroupFailure } from '../../streams/workers/groups.js';
import type { FailureRow, GroupDetails, GroupList, GroupRow } from './console-messages.js';
import { letterPreviewBytesMax, rowsMax } from './console-messages.js';
import { previewOf } from './data-slices.js';

export class GroupBrowser {
  readonly #groups: Streams['groups'][typeof internal];
  readonly #rules: () => Allowed['rules'];

  /** `rules` returns the current permissions of the caller. */
  constructor(streams: Streams, rules: () => Allowed['rules']) {
    this.#groups = streams.groups[internal];
    this.#rules = rules;
  }

  #isVisible({ logs }: Backlog): boolean {
    const rules = this.#rules();
    return logs.every((log) => coversLog(rules, 'read', log ?? defaultLog));
  }

  async list(): Promise<GroupList> {
    const all = await this.#groups.recentBacklogs();
    const groups = all.filter((each) => this.#isVisible(each)).map(rowOf);
    return { groups, hiddenCount: all.length - groups.length };
  }

  async details(name: string): Promise<GroupDetails> {
    const backlog = (await this.#groups.recentBacklogs()).find(({ group }) => group.name === name);
    if (backlog === undefined || !this.#isVisible(backlog)) throw unknownGroup(name);
    const failures: FailureRow[] = [];
    for await (const failure of backlog.lag ? this.#groups.failures(backlog) : []) {
      if (failures.push(failureRowOf(failure)) > rowsMax) break;
    }
    // The permission may have been revoked meanwhile.
    if (!this.#isVisible(backlog)) throw unknownGroup(name);
    return {
      ...rowOf(backlog),
      failures: failures.slice(0, rowsMax),
      hasMore: failures.length > rowsMax,
    };
  }
}

function unknownGroup(name: string): LogLogError {
  const message = `consumer group ${shown(name)} does not exist, or this client may not read all of its logs`;
  return new LogLogError('STREAM_NOT_FOUND', message);
}

function rowOf({ group, isSchedule, lag, error }: Backlog): GroupRow {
  const { name, prefix, onFailure, trim } = group;
  return { name, prefix, isSchedule, onFailure, trim, lag, problem: error?.message };
}

function failureRowOf({ path, offset, attempts, error, failedAt, data }: GroupFailure): FailureRow {
  const letter = data && {
    bytes: data.length,
    kind: kindOf(data),
    preview: previewOf(data, letterPreviewBytesMax),
  };
  return { path, offset, attempts, error, failedMs: failedAt.getTime(), letter };
}
