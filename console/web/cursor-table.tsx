/** The cursors of a log, feed or stream, and what keeps a consumer from advancing. */
import type { ComponentChildren, VNode } from 'preact';
import { Fragment } from 'preact';
import type { ConsumerRow } from '../../client/checks/consumer-rows.js';
import { shownOffset } from '../../client/checks/consumer-rows.js';
import {
  isSkipAdvised,
  remedyWithoutSkip,
  troubleOf,
} from '../../client/checks/consumer-troubles.js';
import { logFlags } from '../../client/consume/cursor-commands.js';
import { formatSize } from '../../common/wording.js';
import type { CursorRow } from '../backend/console-messages.js';
import { streamName, visible, visibleName } from './data-formats.js';
import { absent, duration } from './display-units.js';
import { linkTo } from './page-address.js';
import { commandLine } from './target-commands.js';
import { Badge, Table } from './widgets.js';

const outcomes = { error: 'failed', general: 'failed', crash: 'was interrupted', hang: 'hangs' };

type Trouble = Pick<CursorRow, 'hasMissed' | 'failure'>;

/** The row below a consumer of a log or feed that does not advance: the cause, and the commands that repair it. */
function ConsumerProblem({ row, columns }: { row: ConsumerRow; columns: number }): VNode | null {
  const { name, feed, failure, next } = row;
  const trouble = troubleOf(row);
  if (trouble === undefined) return null;
  const command = (verb: string, operands: string[] = [], flags: string[] = []): VNode => (
    <code>{commandLine(`cursors ${verb}`, [name, ...operands], [...flags, ...logFlags(row)])}</code>
  );
  return (
    <tr class="problem">
      <td colSpan={columns} class="prose">
        {trouble === 'gap' || failure === undefined ? (
          <p>
            Entries were removed before it read them. To continue without them, run{' '}
            {feed === undefined ? command('set', ['start'], ['--forward']) : command('skip')}.
          </p>
        ) : (
          <p>
            <Badge tone="warning">
              attempt {failure.attempts} {outcomes[trouble]}
            </Badge>{' '}
            {feed !== undefined && trouble !== 'general' && (
              <a href={linkTo('feed', { prefix: feed, entry: failure.offset })}>
                {next?.position === failure.offset ? streamName(next.path) : 'its entry'}
              </a>
            )}{' '}
            {visibleName(failure.error)}
            <br />
            See {command('show')}, and{' '}
            {isSkipAdvised(row) ? (
              <>fix the cause or run {command('skip', [], ['--offset', `${failure.offset}`])}</>
            ) : (
              remedyWithoutSkip(row)
            )}
            .
          </p>
        )}
      </td>
    </tr>
  );
}

export function feedTitle(prefix: string): string {
  return streamName(prefix) || 'of all streams';
}

/** Consumers with their holders. Without `sourceOf`, they belong to one feed. */
export function ConsumerTable(props: {
  rows: readonly ConsumerRow[];
  sourceOf?: (row: ConsumerRow) => ComponentChildren;
}): VNode {
  const { rows, sourceOf } = props;
  return (
    <Table label="Consumers">
      <thead>
        <tr>
          <th>Consumer</th>
          {sourceOf && <th>Log or feed</th>}
          <th>Holder</th>
          {sourceOf && <th class="number">Offset</th>}
          <th class="number">Lag</th>
          <th class="number">Oldest wait</th>
        </tr>
      </thead>
      <tbody>
        {rows.map((row) => {
          const { log, feed, name, lagBytes, oldestWaitMs, holder, hasCheckpoint } = row;
          const hasMissed = troubleOf(row) === 'gap';
          return (
            <Fragment key={JSON.stringify([log, feed, name])}>
              <tr>
                <td class="name">
                  {visibleName(name)} {hasCheckpoint && <Badge tone="neutral">checkpoint</Badge>}
                </td>
                {sourceOf && <td class="name short">{sourceOf(row)}</td>}
                <td class="name short">
                  {holder === undefined ? absent : visibleName(holder.process ?? 'unknown')}
                </td>
                {sourceOf && (
                  <td class="number mono">{feed === undefined ? shownOffset(row) : absent}</td>
                )}
                <td class="number">
                  {hasMissed ? <Badge tone="critical">missed data</Badge> : formatSize(lagBytes)}
                </td>
                <td class="number">
                  {lagBytes === 0 || hasMissed ? absent : duration(oldestWaitMs)}
                </td>
              </tr>
              <ConsumerProblem row={row} columns={sourceOf ? 6 : 4} />
            </Fragment>
          );
        })}
      </tbody>
    </Table>
  );
}

/** `log` is absent for the consumers of a stream, and null for the default log. Those with a problem come first. */
export function Cursors(props: {
  title: string;
  rows: readonly CursorRow[];
  log?: string | null;
}): VNode | null {
  const { title, rows, log } = props;
  if (rows.length === 0) return null;
  const rank = ({ hasMissed, failure }: Trouble): number => (hasMissed || failure ? 0 : 1);
  return (
    <section class="card cursors">
      <Table label={`${title}s`}>
        <thead>
          <tr>
            <th>{title}</th>
            <th class="number">Offset</th>
            <th class="number">Lag</th>
            {rows[0]?.oldestWaitMs !== undefined && <th class="number">Oldest wait</th>}
          </tr>
        </thead>
        <tbody>
          {rows
            .toSorted((one, other) => rank(one) - rank(other))
            .map((row) => {
              const { name, lagBytes, oldestWaitMs, hasMissed } = row;
              return (
                <Fragment key={name}>
                  <tr>
                    <td class="name">{visible(name)}</td>
                    <td class="number mono">{shownOffset(row)}</td>
                    <td class="number">
                      {hasMissed ? (
                        <Badge tone="critical">missed data</Badge>
                      ) : (
                        formatSize(lagBytes)
                      )}
                    </td>
                    {oldestWaitMs !== undefined && (
                      <td class="number">
                        {lagBytes === 0 || hasMissed ? absent : duration(oldestWaitMs)}
                      </td>
                    )}
                  </tr>
                  {log !== undefined && (
                    <ConsumerProblem row={{ oldestWaitMs: 0, ...row, log }} columns={4} />
                  )}
                </Fragment>
              );
            })}
        </tbody>
      </Table>
    </section>
  );
}
