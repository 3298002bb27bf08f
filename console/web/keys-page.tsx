/** The keys of applications: their list by prefix, and one key. */
import type { VNode } from 'preact';
import { formatSize } from '../../common/wording.js';
import type { KeyView } from '../backend/console-messages.js';
import { visibleName } from './data-formats.js';
import { duration } from './display-units.js';
import { PagedList, PrefixInput } from './list-controls.js';
import type { Address } from './page-address.js';
import { linkTo } from './page-address.js';
import { Concealed, Repair } from './record-widgets.js';
import { useQuery } from './server-link.js';
import { commandLine } from './target-commands.js';
import { Empty, Fact, Pending, Table } from './widgets.js';

export function KeysPage({ parameters }: Pick<Address, 'parameters'>): VNode {
  const { prefix = '', after } = parameters;
  return (
    <>
      <h1>Keys</h1>
      <PagedList
        noun="keys"
        parameters={parameters}
        loading={useQuery('keys', { prefix, after })}
        filter={<PrefixInput view="keys" prefix={prefix} />}
        whenEmpty={
          <>
            They appear here when an application calls <code>keys.set</code>, or stores a session.
          </>
        }
        table={(keys) => <KeyTable keys={keys} />}
      />
    </>
  );
}

function expiryText({ ttlMs }: KeyView): string {
  return ttlMs === undefined ? 'never' : `in ${duration(ttlMs)}`;
}

function KeyTable({ keys }: { keys: readonly KeyView[] }): VNode {
  return (
    <Table label="Keys">
      <thead>
        <tr>
          <th>Key</th>
          <th>Type</th>
          <th class="number">Size</th>
          <th>Expires</th>
          <th class="number">Version</th>
        </tr>
      </thead>
      <tbody>
        {keys.map((row) => (
          <tr key={row.key}>
            <th scope="row" class="name">
              <a class="row-link" href={linkTo('key', { name: row.key })}>
                {visibleName(row.key)}
              </a>
            </th>
            <td>{row.type}</td>
            <td class="number">{formatSize(row.bytes)}</td>
            <td>{expiryText(row)}</td>
            <td class="number mono">{row.version}</td>
          </tr>
        ))}
      </tbody>
    </Table>
  );
}

export function KeyInspector({ name: key }: { name: string }): VNode {
  const loading = useQuery('key', { key });
  const row = loading.value;
  return (
    <>
      <h1>
        <a href={linkTo('keys')}>Keys</a> / {visibleName(key)}
      </h1>
      {row === undefined && <Pending of={loading} />}
      {row === null && <Empty title="No such key">It may have expired or been deleted.</Empty>}
      {row && (
        <>
          <dl class="card facts">
            <Fact name="Type">{row.type}</Fact>
            <Fact name="Expires">{expiryText(row)}</Fact>
            <Fact name="Version">{row.version}</Fact>
          </dl>
          <Concealed
            title="Value"
            bytes={row.bytes}
            source={{ query: 'keyValue', input: { key } }}
          />
          <Repair purpose="To delete this key" command={commandLine('keys delete', [key])} />
        </>
      )}
    </>
  );
}
