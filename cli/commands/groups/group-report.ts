/** How `loglog groups` prints backlogs and failures. Paths, errors and data are untrusted text. */
import type { internal } from '../../../client/internal.js';
import { kindOf } from '../../../common/data-kind.js';
import { printable } from '../../../common/printable.js';
import { readablePath } from '../../../common/readable-path.js';
import { formatElapsed, formatSize, groupStateOf, groupSubject } from '../../../common/wording.js';
import type { GroupFailure, Streams } from '../../../index.js';
import { formatTable } from '../../shared/output.js';

type Backlog = Awaited<ReturnType<Streams['groups'][typeof internal]['backlog']>>;

/** How much of a dead letter the text output shows. */
const previewBytesMax = 256;

const titles = [
  'backlog',
  'oldest wait',
  'pending',
  'leased',
  'retrying',
  'parked',
  'dead letters',
  'missed',
];

function figuresOf({ lag }: Backlog): string[] {
  if (lag === undefined) return titles.map(() => '-');
  const { pending, leased, retrying, parked, deadLetters } = lag;
  return [
    formatSize(lag.pendingBytes),
    pending + leased === 0 ? '-' : formatElapsed(lag.oldestWaitMs),
    ...[pending, leased, retrying, parked, deadLetters].map(String),
    formatSize(lag.missedBytes),
  ];
}

export function groupTable(backlogs: readonly Backlog[]): string[] {
  if (backlogs.length === 0) return ['there are no consumer groups or schedules'];
  const rows = backlogs.map((backlog) => {
    const { group, isSchedule, lag } = backlog;
    return [
      group.name,
      groupSubject(readablePath(group.prefix), isSchedule),
      groupStateOf(lag),
      ...figuresOf(backlog),
    ];
  });
  return formatTable([['group', 'streams', 'state', ...titles], ...rows], 3);
}

export function groupLines(backlog: Backlog): string[] {
  const { group, isSchedule, lag } = backlog;
  const figures = figuresOf(backlog);
  return formatTable(
    [
      ['group', group.name],
      ['streams', groupSubject(readablePath(group.prefix), isSchedule)],
      ['on failure', group.onFailure],
      ['trim', group.trim ? 'yes' : 'no'],
      ['state', groupStateOf(lag)],
      ...titles.map((title, index) => [title, figures[index] ?? '']),
    ],
    2,
  );
}

export function groupJson({ group, isSchedule: schedule, lag }: Backlog): string {
  const { name, prefix, onFailure, trim } = group;
  return printable(JSON.stringify({ name, prefix, schedule, onFailure, trim, ...lag }));
}

export function failureLines(failure: GroupFailure): string[] {
  const { kind, path, offset, attempts, failedAt, error, stack, data } = failure;
  // The JSON output has the whole stack.
  const frame = stack?.match(/^ +(at .*)/m)?.[1];
  return [
    '',
    `${kind === 'parked' ? 'parked' : 'dead letter'}: ${readablePath(path)}`,
    `  offset    ${offset}`,
    `  failed    ${failedAt.toISOString()}`,
    `  attempts  ${attempts}`,
    ...(frame === undefined ? [] : [`  thrown    ${frame}`]),
    `  error     ${error}`,
    ...(data === undefined ? [] : [`  data      ${previewOf(data)}`]),
  ].map(printable);
}

function previewOf(data: Buffer): string {
  if (kindOf(data) === 'binary') return `(${formatSize(data.length)} of binary data; use --json)`;
  if (data.length <= previewBytesMax) return data.toString();
  const start = new TextDecoder().decode(data.subarray(0, previewBytesMax), { stream: true });
  return `${start}… (${formatSize(data.length)}; use --json for all)`;
}

export function failureJson({ data, ...failure }: GroupFailure): string {
  return printable(JSON.stringify({ ...failure, data: data?.toString('base64') }));
}
