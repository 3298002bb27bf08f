/** A program that uses `open` as its parent asks; see user-process.ts. Argument: the URL of the package's entry point. */
import type * as library from '../../../index.js';
import type { LogLog, OpenOptions } from '../../../index.js';

const { open } = (await import(process.argv[2] ?? '')) as typeof library;
const tell = (message: object): void => void (process.connected && process.send?.(message));
const log = (fields: object, message: string): void =>
  tell({ log: `${message} ${JSON.stringify(fields)}` });
const logger = { debug() {}, info() {}, warn: log, error: log };
let loglog: LogLog;
let release = (): void => undefined;

export const calls = {
  async open(options: OpenOptions) {
    loglog = await open({
      ...options,
      logger,
      ...('LOGLOG_MUTANT' in process.env && { thread: false }),
    });
    void loglog.node?.failed.then(({ code, message }) => tell({ failure: { code, message } }));
    return { clusterId: loglog.node?.clusterId, httpAddress: loglog.node?.httpAddress };
  },
  set: (key: string, bytes = 0) => loglog.keys.set(key, 'x'.repeat(bytes)),
  async keys() {
    const names: string[] = [];
    for await (const { key } of loglog.keys.list()) names.push(key);
    return names;
  },
  async append(value: string, path = 'values') {
    await loglog.streams.create(path, { contentType: 'application/json' });
    await loglog.streams.append(path, [value]);
  },
  async read(path = 'values') {
    const values: string[] = [];
    if ((await loglog.streams.inspect(path)) === undefined) return values;
    for await (const { messages } of loglog.streams.read<string>(path)) values.push(...messages);
    return values;
  },
  /** Resolves with the fence if the lock is free, and holds it until `unlock`. */
  lock: (leaseMs?: number) =>
    new Promise<number | undefined>((resolve, reject) => {
      const options = { ifAvailable: true, ...(leaseMs !== undefined && { leaseMs }) };
      const held = loglog.locks.request('lock', options, (lock) => {
        resolve(lock?.fence);
        lock?.signal.addEventListener('abort', () => tell({ lostFence: lock.fence }));
        return lock && new Promise<void>((done) => (release = done));
      });
      held.catch(reject);
    }),
  shard: (prefix: string) => loglog.streams.shard(prefix, { logs: 2 }),
  unlock: async () => release(),
  owner: async () => (await loglog.node?.status())?.processId,
  close: () => loglog.close(),
  exit: async () => process.exit(0),
};

async function answer({ id, name, args }: { id: number; name: string; args: unknown[] }) {
  try {
    tell({ id, value: await Reflect.get(calls, name)(...args) });
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    tell({ id, error: { code, message } });
  }
}

process.on('message', (call: Parameters<typeof answer>[0]) => void answer(call));
process.on('disconnect', () => process.exit(1));
tell({ isLoaded: true });
