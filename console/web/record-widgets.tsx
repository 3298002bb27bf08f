/** Elements that the views of keys and jobs share. */
import type { VNode } from 'preact';
import { useMemo, useState } from 'preact/hooks';
import { formatSize } from '../../common/wording.js';
import type { InputOf, StoredValue } from '../backend/console-messages.js';
import { sliceBytesMax } from '../backend/console-messages.js';
import { formatFor, fromBase64 } from './data-formats.js';
import { Data } from './data-viewer.js';
import { useQuery } from './server-link.js';
import { Empty, Pending } from './widgets.js';

type ValueSource =
  | { readonly query: 'keyValue'; readonly input: Omit<InputOf<'keyValue'>, 'at'> }
  | { readonly query: 'jobValue'; readonly input: Omit<InputOf<'jobValue'>, 'at'> };

/** The value is requested only after a click. The address does not record that, so a shared link reveals nothing. */
export function Concealed(props: { title: string; bytes: number; source: ValueSource }): VNode {
  const { title, bytes, source } = props;
  const [isOpen, setOpen] = useState(false);
  return (
    <section class="card" aria-label={title}>
      <div class="toolbar heading">
        <h2>{title}</h2>
        <span class="muted grow">
          {formatSize(bytes)}
          {!isOpen && ', hidden because it may contain secrets'}
        </span>
        <button class="button" aria-expanded={isOpen} onClick={() => setOpen(!isOpen)}>
          {isOpen ? 'Hide' : 'Show'} {title.toLowerCase()}
        </button>
      </div>
      {isOpen && <Value source={source} />}
    </section>
  );
}

function Value({ source }: { source: ValueSource }): VNode {
  const [at, setAt] = useState(0);
  const loading = useQuery(source.query, { ...source.input, at });
  if (loading.value === undefined) return <Pending of={loading} />;
  if (loading.value === null) return <Empty title="It no longer exists" />;
  return <ValuePart value={loading.value} onMove={setAt} />;
}

function ValuePart({ value, onMove }: { value: StoredValue; onMove: (at: number) => void }): VNode {
  const { at, bytes, kind } = value;
  const data = useMemo(() => fromBase64(value.data), [value.data]);
  const [end, isWhole] = [at + data.length, data.length === bytes];
  return (
    <>
      <div class="text" tabIndex={0}>
        <Data
          data={data}
          at={at}
          format={formatFor('auto', kind === 'json' && !isWhole ? 'text' : kind)}
        />
      </div>
      {!isWhole && (
        <div class="toolbar">
          <span class="muted grow">
            {formatSize(at)} to {formatSize(end)} of {formatSize(bytes)}
          </span>
          <div class="group">
            <button
              class="button"
              disabled={at === 0}
              onClick={() => onMove(Math.max(0, at - sliceBytesMax))}
            >
              Previous part
            </button>
            <button class="button" disabled={end >= bytes} onClick={() => onMove(end)}>
              Next part
            </button>
          </div>
        </div>
      )}
    </>
  );
}

/** The console changes nothing, so it shows the command for a repair. One click selects it. */
export function Repair({
  purpose,
  command,
}: {
  purpose: string;
  command: string | undefined;
}): VNode | null {
  if (command === undefined) return null;
  return (
    <p class="muted">
      {purpose}: <code class="command">{command}</code>
    </p>
  );
}
