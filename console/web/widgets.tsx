/** Elements that several views share. */
import type { ComponentChildren, VNode } from 'preact';
import { useLayoutEffect, useRef } from 'preact/hooks';
import { visible } from './data-formats.js';
import type { Loading } from './server-link.js';
import { link } from './server-link.js';

interface Parent {
  readonly children?: ComponentChildren;
}

export type Tone = 'neutral' | 'accent' | 'good' | 'warning' | 'critical';

export function Badge({ tone, children }: Parent & { tone: Tone }): VNode {
  return <span class={`badge ${tone}`}>{children}</span>;
}

export function Empty({ title, children }: Parent & { title: string }): VNode {
  return (
    <div class="empty">
      <strong>{title}</strong>
      <p>{children}</p>
    </div>
  );
}

/** In place of a value that has not been loaded. */
export function Pending({ of: { failure } }: { of: Loading<unknown> }): VNode {
  if (failure === undefined) return <div class="empty">Loading…</div>;
  if (failure.isMissing)
    return (
      <Empty title="Not found">
        {visible(failure.message)}
        <br />
        This page updates as soon as it exists.
      </Empty>
    );
  const title = failure.isTemporary ? 'Unavailable, retrying…' : 'Cannot be displayed';
  return (
    <div role="alert">
      <Empty title={failure.code === 'PERMISSION_DENIED' ? 'Permission denied' : title}>
        {visible(failure.message)}
      </Empty>
    </div>
  );
}

export function Fact({ name, children }: Parent & { name: string }): VNode {
  return (
    <div>
      <dt>{name}</dt>
      <dd>{children}</dd>
    </div>
  );
}

/** A link that looks like a button. It is disabled without `href`. */
export function Action(
  props: Parent & { href: string | false | undefined; shortcut?: string },
): VNode {
  const { href, shortcut, children } = props;
  if (!href)
    return (
      <span class="button" aria-disabled="true">
        {children}
      </span>
    );
  return (
    <a class="button" href={href} aria-keyshortcuts={shortcut}>
      {children}
    </a>
  );
}

interface ScrollerProps extends Parent {
  /** Keeps the end of growing content in view, unless the user has scrolled up. */
  readonly follows?: boolean;
  /** Otherwise, a change of this value scrolls to the start, or with `toEnd` to the end. */
  readonly page?: unknown;
  readonly toEnd?: boolean;
  /** A change of this value, or of `page`, brings the current row and the pane of its data into view. */
  readonly selected?: unknown;
}

export function Scroller({ follows, page, toEnd, selected, children }: ScrollerProps): VNode {
  const element = useRef<HTMLDivElement>(null);
  const isAtEnd = useRef(true);
  const scroll = (down = false): void =>
    element.current?.scrollTo(0, down ? element.current.scrollHeight : 0);
  useLayoutEffect(() => {
    if (!follows) scroll(toEnd);
  }, [page]);
  useLayoutEffect(() => {
    const row = element.current?.querySelector('tr[aria-current=true]');
    if (!element.current || !row) return undefined;
    element.current.closest('.panes')?.scrollIntoView({ block: 'nearest' });
    // The list shrinks when the cards around it have loaded. An observer also reports the first size.
    const observer = new ResizeObserver(() => row.scrollIntoView({ block: 'nearest' }));
    observer.observe(element.current);
    return () => observer.disconnect();
  }, [page, selected]);
  useLayoutEffect(() => {
    isAtEnd.current = true;
  }, [follows]);
  useLayoutEffect(() => {
    if (follows && isAtEnd.current) scroll(true);
  });
  const onScroll = (): void => {
    const { scrollHeight = 0, scrollTop = 0, clientHeight = 0 } = element.current ?? {};
    isAtEnd.current = scrollHeight - scrollTop - clientHeight < 4;
  };
  return (
    <div class="scroller" ref={element} tabIndex={0} onScroll={onScroll}>
      {children}
    </div>
  );
}

/** On a narrow screen, each row becomes a block without sideways scrolling, whose cells repeat the titles of their columns. */
export function Table(props: Parent & { label: string; class?: string }): VNode {
  const table = useRef<HTMLTableElement>(null);
  useLayoutEffect(() => {
    const [head, ...rows] = Array.from(table.current?.rows ?? []);
    for (const { cells } of rows)
      for (const cell of Array.from(cells))
        cell.dataset['title'] =
          cell.colSpan > 1 ? '' : (head?.cells[cell.cellIndex]?.textContent ?? '');
  });
  return (
    <table class={`stacking ${props.class ?? ''}`} aria-label={props.label} ref={table}>
      {props.children}
    </table>
  );
}

/** Says "following" only while new data can reach the page. */
export function TailState(props: { of: Loading<unknown>; hasLeader?: boolean }): VNode | null {
  const { value, failure } = props.of;
  if (link.state.phase !== 'connected') return <Badge tone="critical">disconnected</Badge>;
  if (failure !== undefined && !failure.isTemporary) return <Badge tone="critical">stopped</Badge>;
  if (props.hasLeader === false) return <Badge tone="critical">waiting for a leader</Badge>;
  if (failure !== undefined || link.isOutdated) return <Badge tone="warning">retrying</Badge>;
  return value === undefined ? null : <Badge tone="good">following</Badge>;
}
