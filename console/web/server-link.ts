/** The WebSocket to the server. It reconnects, and then repeats the open queries. */
import { useEffect, useState } from 'preact/hooks';
import type {
  Failure,
  InputOf,
  QueryName,
  ResultOf,
  ToPage,
  ToServer,
  Welcome,
} from '../backend/console-messages.js';
import { heartbeatMs, overdueMs } from '../backend/console-messages.js';

const retryMs = 1000;
const missedHeartbeatsMax = 10;
const tokenKey = 'loglog.token';

const overdueFailure: Failure = {
  code: 'DEADLINE',
  message: `the cluster has not answered within ${overdueMs / 1000} s`,
  isTemporary: true,
  isMissing: false,
};

export interface LinkState {
  readonly phase: 'connecting' | 'connected' | 'disconnected' | 'unauthenticated';
  readonly welcome?: Welcome | undefined;
  readonly reason?: string | undefined;
}

interface Subscription {
  readonly name: QueryName;
  readonly input: object;
  onResult(result: unknown): void;
  onFailure(failure: Failure): void;
}

class ServerLink {
  state: LinkState = { phase: 'connecting' };
  onChange: (state: LinkState) => void = () => undefined;
  /** The latest value of each kind of query, with its input as `key`. It outlives the view. */
  readonly lastValues = new Map<QueryName, { readonly key: string; readonly value: unknown }>();
  readonly #subscriptions = new Map<number, Subscription>();
  #outdatedCount = 0;
  #socket: WebSocket | undefined;
  #timer: number | undefined;
  #lastId = 0;

  get token(): string | undefined {
    return sessionStorage.getItem(tokenKey) ?? undefined;
  }

  /** Whether the page shows a result that cannot be refreshed at the moment. */
  get isOutdated(): boolean {
    return this.#outdatedCount > 0;
  }

  /** Returns the function that removes the mark. */
  markOutdated(): () => void {
    const count = (change: number): void => {
      this.#outdatedCount += change;
      // The caller may be in the middle of rendering.
      queueMicrotask(() => this.onChange(this.state));
    };
    count(1);
    return () => count(-1);
  }

  /** The token is kept for this tab only, and is never part of a URL. */
  authenticate(token: string | undefined): void {
    if (token === undefined) sessionStorage.removeItem(tokenKey);
    else sessionStorage.setItem(tokenKey, token);
    this.lastValues.clear();
    this.#enter({ phase: 'connecting' });
    this.connect();
  }

  connect(): void {
    this.#close();
    const socket = new WebSocket(new URL('socket', location.href).href.replace(/^http/, 'ws'));
    this.#socket = socket;
    socket.onopen = () => socket.send(JSON.stringify({ type: 'hello', token: this.token }));
    socket.onmessage = ({ data }) => this.#receive(JSON.parse(String(data)) as ToPage);
    socket.onclose = () => this.#reconnect();
    this.#expectMessage();
  }

  /** Returns the function that cancels the query. */
  subscribe(subscription: Subscription): () => void {
    const id = ++this.#lastId;
    this.#subscriptions.set(id, subscription);
    this.#open(id);
    return () => {
      this.#subscriptions.delete(id);
      this.#send({ type: 'cancel', id });
    };
  }

  #receive(message: ToPage): void {
    this.#expectMessage();
    switch (message.type) {
      case 'welcome':
        this.#enter({ phase: 'connected', welcome: message.welcome });
        for (const id of this.#subscriptions.keys()) this.#open(id);
        break;
      case 'result':
        this.#subscriptions.get(message.id)?.onResult(message.result);
        // Hidden tabs get no animation frames, so they cause no load.
        requestAnimationFrame(() => this.#send({ type: 'next', id: message.id }));
        break;
      case 'failed':
        this.#subscriptions.get(message.id)?.onFailure(message.failure);
        if (message.failure.isTemporary || message.failure.isMissing)
          setTimeout(() => this.#open(message.id), retryMs);
        break;
      case 'overdue':
        this.#subscriptions.get(message.id)?.onFailure(overdueFailure);
        break;
      case 'refused':
        if (message.failure.code !== 'UNAUTHENTICATED')
          return this.#reconnect(message.failure.message);
        this.#close();
        this.#enter({ phase: 'unauthenticated', reason: message.failure.message });
        break;
      case 'heartbeat':
    }
  }

  #open(id: number): void {
    const query = this.#subscriptions.get(id);
    if (query !== undefined) this.#send({ type: 'open', id, name: query.name, input: query.input });
  }

  #send(message: ToServer): void {
    if (this.state.phase === 'connected') this.#socket?.send(JSON.stringify(message));
  }

  #expectMessage(): void {
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => this.#reconnect(), missedHeartbeatsMax * heartbeatMs);
  }

  #reconnect(reason?: string): void {
    this.#close();
    this.#enter({ phase: 'disconnected', welcome: this.state.welcome, reason });
    this.#timer = setTimeout(() => this.connect(), retryMs);
  }

  #close(): void {
    clearTimeout(this.#timer);
    if (this.#socket === undefined) return;
    this.#socket.onclose = null;
    this.#socket.close();
  }

  #enter(state: LinkState): void {
    this.state = state;
    this.onChange(state);
  }
}

export const link = new ServerLink();

export interface Loading<Value> {
  readonly value?: Value | undefined;
  readonly failure?: Failure;
}

/** An outage does not invalidate what the page knows. A refusal does. */
function isOutage({ isTemporary, code }: Failure): boolean {
  return isTemporary && code !== 'RESOURCE_EXHAUSTED';
}

/**
 * Combines the results of a query. The previous value remains while a changed input is loading. During an outage, the value
 * is the last known one for the input, and the page is marked. A change of `revision` repeats the query.
 */
export function useResults<Name extends QueryName, Value>(
  name: Name,
  input: InputOf<Name> | undefined,
  combine: (result: ResultOf<Name>, previous: Value | undefined) => Value,
  revision?: string,
): Loading<Value> {
  const [state, setState] = useState<Loading<Value>>({});
  const key = JSON.stringify(input);
  useEffect(() => {
    if (input === undefined) return undefined;
    const lastKnown = (): Value | undefined => {
      const known = link.lastValues.get(name);
      return known?.key === key ? (known.value as Value) : undefined;
    };
    if (link.state.phase !== 'connected') setState({ value: lastKnown() });
    return link.subscribe({
      name,
      input,
      onResult: (result: ResultOf<Name>) =>
        setState((previous) => {
          const value = combine(result, previous.value);
          link.lastValues.set(name, { key, value });
          return { value };
        }),
      onFailure(failure) {
        if (!isOutage(failure)) link.lastValues.delete(name);
        setState({ failure, value: lastKnown() });
      },
    });
  }, [name, key, revision]);
  const isOutdated =
    input !== undefined && state.failure !== undefined && state.value !== undefined;
  useEffect(() => (isOutdated ? link.markOutdated() : undefined), [isOutdated]);
  return state;
}

/** The latest result of a query. */
export function useQuery<Name extends QueryName>(
  name: Name,
  input: InputOf<Name>,
): Loading<ResultOf<Name>> {
  return useResults<Name, ResultOf<Name>>(name, input, (result) => result);
}
