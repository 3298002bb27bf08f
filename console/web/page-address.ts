/** The fragment of the URL holds the whole state of a view, such as `#/log?name=orders&from=4096`. */
import { useLayoutEffect, useState } from 'preact/hooks';

export type Parameters = Readonly<Record<string, string | number | undefined>>;

export interface Address {
  readonly view: string;
  readonly parameters: Readonly<Partial<Record<string, string>>>;
}

function currentAddress(): Address {
  const [, view, query] = /^#\/(\w*)\??(.*)$/.exec(location.hash) ?? [];
  return { view: view || 'cluster', parameters: Object.fromEntries(new URLSearchParams(query)) };
}

export function useAddress(): Address {
  const [address, setAddress] = useState(currentAddress);
  useLayoutEffect(() => {
    const update = (): void => setAddress(currentAddress());
    addEventListener('hashchange', update);
    return () => removeEventListener('hashchange', update);
  }, []);
  return address;
}

export function linkTo(view: string, parameters: Parameters = {}): string {
  const query = new URLSearchParams();
  for (const [name, value = ''] of Object.entries(parameters)) {
    if (value !== '') query.set(name, String(value));
  }
  return `#/${view}${query.size === 0 ? '' : '?'}${query.toString().replaceAll('%2F', '/')}`;
}

/** A link to the current view, with some parameters changed or removed. */
export function linkWith(changes: Parameters): string {
  const { view, parameters } = currentAddress();
  return linkTo(view, { ...parameters, ...changes });
}

/** The server rejects what is not a valid number. */
export function numberOf(text: string | undefined): number | undefined {
  return text === undefined ? undefined : Number(text);
}
