/**
 * Lets any number of calls wait for one AbortSignal. Node.js searches all listeners of a signal whenever one is added or
 * removed, which takes quadratic time, so the calls share a single listener.
 */

interface Listeners {
  readonly callbacks: Set<() => void>;
  readonly dispatch: () => void;
}

/** Most signals last for one call, and a WeakMap entry for each would burden the garbage collector. */
const listenersKey = Symbol.for('@loglog/loglog abort listeners');

type SharedSignal = AbortSignal & { readonly [listenersKey]?: Listeners };

/** Returns a function that removes the callback. Callbacks run in the order of their addition, and must not throw. */
export function listenForAbort(signal: SharedSignal, callback: () => void): () => void {
  const { callbacks, dispatch } = signal[listenersKey] ?? listenersFor(signal);
  if (callbacks.size === 0) signal.addEventListener('abort', dispatch);
  callbacks.add(callback);
  return () => {
    // A listener would keep the result of `AbortSignal.timeout` or `AbortSignal.any` from being collected.
    if (callbacks.delete(callback) && callbacks.size === 0)
      signal.removeEventListener('abort', dispatch);
  };
}

function listenersFor(signal: AbortSignal): Listeners {
  const callbacks = new Set<() => void>();
  const dispatch = (): void => {
    signal.removeEventListener('abort', dispatch);
    for (const callback of callbacks) callback();
    callbacks.clear();
  };
  const listeners = { callbacks, dispatch };
  Reflect.defineProperty(signal, listenersKey, { value: listeners });
  return listeners;
}
