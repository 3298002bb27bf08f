/** The callback interface of an express-session store. */
import type { EventEmitter } from 'node:events';
import { callbackify } from 'node:util';
import { LogLogError } from '../../../proto/errors.js';
import type { SessionData, Sessions } from './sessions.js';

type Callback<Result> = (error: unknown, result?: Result) => void;

/** What a store inherits from `Store` of express-session. Applications declare the fields of their sessions. */
export interface BaseStore extends EventEmitter {
  regenerate(request: object, callback: (error?: unknown) => void): void;
  load<Data = SessionData>(id: string, callback: Callback<Data>): void;
  createSession<Session = SessionData>(request: object, data: object): Session;
}

/** Without a callback, a method returns a promise, as those of connect-redis do. */
export interface SessionStore extends BaseStore {
  get<Data = SessionData>(id: string): Promise<Data | null>;
  get<Data = SessionData>(id: string, callback: Callback<Data | null>): void;
  set(id: string, data: SessionData): Promise<void>;
  set(id: string, data: SessionData, callback?: Callback<void>): void;
  touch(id: string, data: SessionData): Promise<void>;
  touch(id: string, data: SessionData, callback?: Callback<void>): void;
  destroy(id: string): Promise<void>;
  destroy(id: string, callback?: Callback<void>): void;
  all<Data = SessionData & { id: string }>(): Promise<Data[]>;
  all<Data = SessionData & { id: string }>(callback: Callback<Data[]>): void;
  length(): Promise<number>;
  length(callback: Callback<number>): void;
  clear(): Promise<void>;
  clear(callback?: Callback<void>): void;
}

/** Only the base class can construct the `Session` and `Cookie` objects of express-session. */
export async function importBaseStore(): Promise<new () => BaseStore> {
  try {
    const { default: session } = await import('express-session');
    return session.Store as new () => BaseStore;
  } catch (cause) {
    const message =
      "createSessionStore cannot load express-session; run 'npm install express-session'";
    throw new LogLogError('CONFIG_INVALID', message, { cause });
  }
}

export function sessionStore(base: BaseStore, sessions: Sessions): SessionStore {
  type Done = Callback<unknown>;
  const methods = {
    get: (id: string, done?: Done) => settle(sessions.get(id), done),
    set: (id: string, data: SessionData, done?: Done) => settle(sessions.set(id, data), done),
    touch: (id: string, data: SessionData, done?: Done) => settle(sessions.touch(id, data), done),
    destroy: (id: string, done?: Done) => settle(sessions.destroy(id), done),
    all: (done?: Done) => settle(sessions.all(), done),
    length: (done?: Done) => settle(sessions.length(), done),
    clear: (done?: Done) => settle(sessions.clear(), done),
  };
  return Object.assign(base, methods) as SessionStore;
}

function settle(work: Promise<unknown>, callback?: Callback<unknown>): unknown {
  if (typeof callback === 'function') return callbackify(() => work)(callback);
  // `req.session.destroy()` drops the promise, and its failure must not end the process.
  work.catch(() => undefined);
  return work;
}
