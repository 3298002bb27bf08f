/** Searching a list by prefix, and paging through it. */
import type { ComponentChildren, VNode } from 'preact';
import { useLayoutEffect, useRef } from 'preact/hooks';
import type { ListPage } from '../backend/console-messages.js';
import type { Address } from './page-address.js';
import { linkTo, linkWith } from './page-address.js';
import type { Loading } from './server-link.js';
import { Action, Empty, Pending } from './widgets.js';

const typingPauseMs = 200;

/** The address follows the field after a pause. The field follows only an address that it has not set, because typing continues. */
export function PrefixInput({ view, prefix }: { view: string; prefix: string }): VNode {
  const field = useRef<HTMLInputElement>(null);
  const timer = useRef<number | undefined>(undefined);
  const ownHash = useRef<string | undefined>(undefined);
  const cancel = (): void => clearTimeout(timer.current);
  useLayoutEffect(() => cancel, []);
  useLayoutEffect(() => {
    if (field.current === null || location.hash === ownHash.current) return;
    cancel();
    ownHash.current = undefined;
    field.current.value = prefix;
  }, [prefix, location.hash]);
  const search = (text: string): void => {
    const { hash } = location;
    cancel();
    timer.current = setTimeout(() => {
      // The user has followed a link meanwhile.
      if (location.hash !== hash) return;
      location.replace(linkTo(view, { prefix: text }));
      ownHash.current = location.hash;
    }, typingPauseMs);
  };
  return (
    <input
      aria-label="Search by prefix"
      aria-keyshortcuts="/"
      placeholder="Search by prefix"
      maxLength={1024}
      ref={field}
      onInput={({ currentTarget }) => search(currentTarget.value)}
    />
  );
}

interface ListProps<Item> extends Pick<Address, 'parameters'> {
  /** In the plural. */
  readonly noun: string;
  readonly loading: Loading<ListPage<Item>>;
  /** The start of the toolbar. */
  readonly filter: ComponentChildren;
  /** Explains a list that is empty without a prefix. */
  readonly whenEmpty?: ComponentChildren;
  readonly table: (items: readonly Item[]) => VNode;
}

export function PagedList<Item>(props: ListProps<Item>): VNode {
  const { loading, filter, table, parameters } = props;
  const page = loading.value;
  return (
    <section class="card">
      <div class="toolbar">
        {filter}
        <div class="group pager">
          <Action href={parameters['after'] && linkWith({ after: '' })}>First page</Action>
          <Action href={page?.next && linkWith({ after: page.next })} shortcut="n">
            Next page
          </Action>
        </div>
      </div>
      {page === undefined ? (
        <Pending of={loading} />
      ) : page.items.length > 0 ? (
        <div class="wide">{table(page.items)}</div>
      ) : (
        <NoItems {...props} />
      )}
    </section>
  );
}

function NoItems<Item>({ noun, loading, parameters, whenEmpty }: ListProps<Item>): VNode {
  if (loading.value?.next !== undefined)
    return <Empty title={`No ${noun} so far`}>The search continues on the next page.</Empty>;
  if (parameters['after'] !== undefined) return <Empty title={`No more ${noun}`} />;
  return (
    <Empty title={`No ${noun}`}>
      {parameters['prefix'] ? 'No name starts with this prefix.' : whenEmpty}
    </Empty>
  );
}
