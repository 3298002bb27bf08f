/** Displays the bytes of an entry or stream. */
import type { VNode } from 'preact';
import { useMemo } from 'preact/hooks';
import type { DataKind } from '../../common/data-kind.js';
import { formatSize } from '../../common/wording.js';
import type { Slice } from '../backend/console-messages.js';
import { sliceBytesMax } from '../backend/console-messages.js';
import type { Choice, Format } from './data-formats.js';
import { asJson, asText, fromBase64, hexDump } from './data-formats.js';
import { linkWith } from './page-address.js';
import { Action, Scroller } from './widgets.js';

export const kindLabels: Readonly<Record<DataKind, string>> = {
  json: 'JSON',
  text: 'text',
  binary: 'binary',
};

const labels: Readonly<Record<Choice, string>> = {
  auto: 'Auto',
  text: 'Text',
  json: 'JSON',
  hex: 'Hex',
};

export function formatOf(parameter: string | undefined): Choice {
  return parameter === 'text' || parameter === 'json' || parameter === 'hex' ? parameter : 'auto';
}

export function FormatChoice({ format }: { format: Choice }): VNode {
  return (
    <nav class="group" aria-label="Format">
      {Object.entries(labels).map(([each, label]) => (
        <a
          key={each}
          class="button"
          href={linkWith({ format: each === 'auto' ? '' : each })}
          aria-current={each === format}
        >
          {label}
        </a>
      ))}
    </nav>
  );
}

export function Data({
  data,
  at,
  format,
}: {
  data: Uint8Array;
  at: number;
  format: Format;
}): VNode {
  return useMemo(() => {
    if (format === 'hex') return <pre class="hex">{hexDump(data, at)}</pre>;
    const json = format === 'json' ? asJson(data) : undefined;
    return (
      <>
        {format === 'json' && json === undefined && (
          <p class="note">Not a complete JSON value; shown as text.</p>
        )}
        <pre>{json ?? asText(data)}</pre>
      </>
    );
  }, [data, at, format]);
}

export function SliceViewer({ slice, format }: { slice: Slice; format: Format }): VNode {
  const { at, bytes } = slice;
  const data = useMemo(() => fromBase64(slice.data), [slice]);
  const end = at + data.length;
  const lastAt = bytes - 1 - ((bytes - 1) % sliceBytesMax);
  return (
    <>
      <Scroller page={slice.data}>
        <Data data={data} at={at} format={format} />
      </Scroller>
      {data.length < bytes && (
        <div class="toolbar">
          <span class="muted grow">
            {formatSize(at)} to {formatSize(end)} of {formatSize(bytes)}
          </span>
          <div class="group">
            <Action href={at > 0 && linkWith({ at: Math.max(0, at - sliceBytesMax) })}>
              Previous part
            </Action>
            <Action href={end < bytes && linkWith({ at: end })}>Next part</Action>
            <Action href={end < bytes && linkWith({ at: lastAt })}>Last part</Action>
          </div>
        </div>
      )}
    </>
  );
}
