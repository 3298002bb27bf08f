/** The cursors of a log or stream, and what keeps a consumer from advancing. */
import type { VNode } from 'preact';
import { Fragment } from 'preact';
import { shownOffset } from '../../client/checks/consumer-rows.js';
import type { NamedCursor } from '../../client/consume/cursor-commands.js';
import { logFlags } from '../../client/consume/cursor-commands.js';
import { formatSize } from '../../common/wording.js';
import type { CursorRow } from '../backend/console-messages.js';
import { visible, visibleName } from './data-formats.js';
import { absent, duration } from './display-units.js';
import { commandLine } from './target-commands.js';
import { Badge, Table } from './widgets.js';

type Trouble = Pick<CursorRow, 'hasMissed' | 'failure'>;

/** The row below a consumer of a log that does not advance: the cause, and the commands that repair it. */
export function ConsumerProblem(
  props: Trouble & { cursor: NamedCursor; columns: number },
): VNode | null {
  const { cursor, hasMissed, failure } = props;
  if (!hasMissed && failure === undefined) return null;
  const command = (verb: string, operands: string[] = [], flags: string[] = []): VNode => (
    <code>
      {commandLine(`cursors ${verb}`, [cursor.name, ...operands], [...flags, ...logFlags(cursor)])}
    </code>
  );
  return (
    <tr class="problem">
      <td colSpan={props.columns} class="prose">
        {hasMissed || failure === undefined ? (
          <p>
            Entries were removed before it read them. To continue without them, run{' '}
            {command('set', ['start'])}.
          </p>
        ) : (
          <p>
            <Badge tone="warning">attempt {failure.attempts} failed</Badge>{' '}
            {visibleName(failure.error)}
            <br />
            See {command('show')}, and fix the cause or run{' '}
            {command('skip', [], ['--offset', `${failure.offset}`])}.
          </p>
        )}
      </td>
    </tr>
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
              const { name, lagBytes, oldestWaitMs, hasMissed, failure } = row;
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
                    <ConsumerProblem
                      cursor={{ name, log }}
                      hasMissed={hasMissed}
                      failure={failure}
                      columns={4}
                    />
                  )}
                </Fragment>
              );
            })}
        </tbody>
      </Table>
    </section>
  );
}
