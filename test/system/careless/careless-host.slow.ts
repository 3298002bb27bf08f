/**
 * Applications and scripts on one data directory or three, run by a host that makes every mistake. An acknowledged
 * write is in the named cluster's data, unless the manual says that a step discards it; a lock has one holder; and every
 * `open` ends in bounded time.
 */
import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import t from 'tap';
import { buildLastRelease } from '../../compat/releases.js';
import { seeds } from '../../support/seeds.js';
import { temporaryDirectory } from '../../support/temporary.js';
import { canMount } from '../nemesis/namespace.js';

const main = fileURLToPath(new URL('main.js', import.meta.url));

// A mutant is not in the last release, whose build would only delay the result.
const lastRelease = 'LOGLOG_MUTANT' in process.env ? [] : [(await buildLastRelease(t)).root];

/** Without a mount namespace, no disk is filled. */
const namespace = (await canMount()) ? ['unshare', '--user', '--map-root-user', '--mount'] : [];

for (const seed of seeds(2, 4)) {
  t.test(`seed ${seed}`, { timeout: 600_000 }, async (t) => {
    const [command = '', ...args] = [
      ...namespace,
      process.execPath,
      main,
      String(seed),
      ...lastRelease,
    ];
    const root = namespace.length > 0 && { CARELESS_ROOT: await temporaryDirectory(t) };
    const { status, stdout, stderr } = await new Promise<Record<string, unknown>>((resolve) =>
      execFile(command, args, { env: { ...process.env, ...root } }, (error, stdout, stderr) =>
        resolve({ status: error?.code ?? error?.signal ?? 0, stdout, stderr }),
      ),
    );
    t.equal(status, 0, String(stderr).split('\n')[0] || 'the invariants hold', { stdout, stderr });
    t.match(stdout, /passed with [1-9]\d+ writes and [1-9]\d* locks/);
  });
}
