/** A row of the benchmark: one feature, and how each interface uses it. */
import type { LogLog } from '../../index.js';

export const interfaces = ['embedded', 'attached', 'remote', 'cli', 'http'] as const;
export type Interface = (typeof interfaces)[number];

export interface Context {
  readonly size: number;
  /** A scratch directory, which `prepare` and the measurement share. */
  readonly directory: string;
  /** Imports a specifier such as `@loglog/loglog/stores` from the checkout that is measured. */
  readonly load: <Module>(specifier: string) => Promise<Module>;
}

/** Runs `loglog` with these arguments and this standard input. */
export type RunCommand = (args: readonly string[], input?: string | Buffer) => Promise<void>;

/** Sends a request for a path of the streams, and reads the whole response. */
export type SendRequest = (path: string, init?: RequestInit) => Promise<Headers>;

export interface Feature {
  /** The usual size. The benchmark also runs ten times that. */
  readonly size: number;
  /** What `size` counts. */
  readonly unit: string;
  /** The size is that of the stored state, and the work is fixed, so the cost should not grow. */
  readonly isFixedWork?: true;
  /** Stores the state. It runs in a process of its own, and is not measured. */
  readonly prepare?: (loglog: LogLog, context: Context) => Promise<unknown>;
  /** Serves the interfaces `embedded`, `attached` and `remote`. */
  readonly library?: (loglog: LogLog, context: Context) => Promise<unknown>;
  readonly cli?: (run: RunCommand, context: Context) => Promise<unknown>;
  readonly http?: (send: SendRequest, context: Context) => Promise<unknown>;
}

export function supports(feature: Feature, name: Interface): boolean {
  return feature[name === 'cli' || name === 'http' ? name : 'library'] !== undefined;
}
