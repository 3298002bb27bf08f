/** The locks that are held, with their holders and waiters. */
import type { VNode } from 'preact';
import type { LockRequestView, LockView } from '../backend/console-messages.js';
import { visibleName } from './data-formats.js';
import { duration } from './display-units.js';
import { PagedList, PrefixInput } from './list-controls.js';
import type { Address } from './page-address.js';
import { useQuery } from './server-link.js';
import { Badge, Table } from './widgets.js';

export function LocksPage({ parameters }: Pick<Address, 'parameters'>): VNode {
  const { prefix = '', after } = parameters;
  const loading = useQuery('locks', { prefix, after });
  return (
    <>
      <h1>Locks</h1>
      <PagedList
        noun="held locks"
        parameters={parameters}
        loading={loading}
        filter={<PrefixInput view="locks" prefix={prefix} />}
        whenEmpty={
          <>
            A lock appears here while the callback of <code>locks.request</code> runs.
          </>
        }
        table={(locks) => <LockTable locks={locks} />}
      />
      {Boolean(loading.value?.items.length) && (
        <p class="muted">
          To free a lock, stop its holder; the next waiter gets it when the lease ends. A process is
          unknown if it has exited, or has only just made its request.
        </p>
      )}
    </>
  );
}

function LockTable({ locks }: { locks: readonly LockView[] }): VNode {
  return (
    <Table class="locks" label="Locks">
      <thead>
        <tr>
          <th>Lock</th>
          <th>Role</th>
          <th>Process</th>
          <th class="number">Lease left</th>
          <th class="number">Fence</th>
        </tr>
      </thead>
      {locks.map(({ name, holder, waiters, waiterCount }) => (
        <tbody key={name}>
          <tr>
            <th scope="rowgroup" class="name">
              {visibleName(name)}
            </th>
            <td>
              <Badge tone="accent">holder</Badge>
            </td>
            <RequestCells request={holder} />
          </tr>
          {waiters.map((waiter, index) => (
            <tr key={waiter.fence}>
              <td />
              <td>
                <Badge tone="neutral">waiter {index + 1}</Badge>
              </td>
              <RequestCells request={waiter} />
            </tr>
          ))}
          {waiterCount > waiters.length && (
            <tr>
              <td />
              <td class="muted" colSpan={4}>
                and {waiterCount - waiters.length} more
              </td>
            </tr>
          )}
        </tbody>
      ))}
    </Table>
  );
}

function RequestCells({
  request: { process, leaseLeftMs, fence },
}: {
  request: LockRequestView;
}): VNode {
  return (
    <>
      <td class={process ? '' : 'muted'}>
        {process
          ? visibleName(`${process.program || 'node'}, pid ${process.pid} on ${process.host}`)
          : 'unknown'}
      </td>
      <td class="number">{duration(leaseLeftMs)}</td>
      <td class="number mono">{fence}</td>
    </>
  );
}
