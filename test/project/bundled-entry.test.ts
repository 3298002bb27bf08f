/** Callers cannot tell that the package is bundled (scripts/bundle.mjs), except that it starts sooner. */
import { execFile } from 'node:child_process';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import t from 'tap';
import { temporaryDirectory } from '../support/temporary.js';
import { repositoryRoot } from './repository.js';

async function outputOf(program: string, env = {}): Promise<unknown> {
  const args = ['--enable-source-maps', '--input-type=module', '--eval', program];
  const options = { cwd: repositoryRoot, env: { PATH: process.env['PATH'], ...env } };
  return JSON.parse((await promisify(execFile)(process.execPath, args, options)).stdout);
}

t.test('names, classes and stack traces are those of the source', async (t) => {
  const seen = await outputOf(`
    import * as all from '@loglog/loglog';
    import * as client from '@loglog/loglog/client';
    import { createBackend } from '@loglog/loglog/bullmq';
    const loglog = await all.open({ temporary: true });
    const error = await loglog.locks.request('').catch((error) => error);
    const objects = [loglog.client, loglog.client.logs, loglog.client.cursor('c'), loglog.node, loglog.streams, loglog.locks];
    console.log(JSON.stringify({
      renamed: Object.entries(all).filter(([name, value]) => typeof value === 'function' && value.name !== name),
      classes: objects.map(({ constructor }) => constructor.name),
      isShared: [error, await createBackend({}).catch((error) => error)].every((each) => each instanceof client.LogLogError),
      frame: error.stack.split('\\n')[2].replace(/\\(.*[/\\\\]|:\\d+:\\d+\\)/g, '').trim(),
    }));
    await loglog.close();`);
  t.same(seen, {
    renamed: [],
    classes: ['Client', 'Logs', 'Cursor', 'Node', 'Streams', 'Locks'],
    isShared: true,
    frame: 'at Locks.request locks.ts',
  });
});

t.test(
  'a node without a port loads no network stack, and leaves the host without a compile cache',
  async (t) => {
    const loaded = join(await temporaryDirectory(t), 'loaded');
    // It runs in both threads. The worker thread has no event at its end.
    const preload = `
    import { appendFileSync } from 'node:fs';
    import { createRequire } from 'node:module';
    import { isMainThread, parentPort } from 'node:worker_threads';
    const { cache } = createRequire(${JSON.stringify(loaded)});
    const report = () => appendFileSync(${JSON.stringify(loaded)}, [isMainThread, ...Object.keys(cache), ...process.moduleLoadList, ''].join('\\n'));
    if (isMainThread) process.on('exit', report);
    else parentPort.on('message', report);`;
    const NODE_OPTIONS = `--import=data:text/javascript,${encodeURIComponent(preload)}`;
    const program = `
    import module from 'node:module';
    import { open } from '@loglog/loglog';
    await (await open({ temporary: true })).close();
    console.log(JSON.stringify(module.getCompileCacheDir?.() ?? null));`;
    t.equal(await outputOf(program, { NODE_OPTIONS }), null);
    const names = (await readFile(loaded, 'utf8')).split('\n');
    t.ok(names.includes('true') && names.includes('false'), 'both threads have reported');
    t.same(
      names.filter((name) =>
        /node_modules.ws.|grpc-js.*client|NativeModule (http2|https|tls|.*undici)$/.test(name),
      ),
      [],
    );
  },
);
