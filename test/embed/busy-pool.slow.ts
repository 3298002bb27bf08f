/** An application that occupies libuv's thread pool delays no other process. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import t from 'tap';
import { quiet } from '../../common/logger.js';
import { open } from '../../index.js';
import { temporaryDirectory } from '../support/temporary.js';

const program = fileURLToPath(new URL('busy-pool-main.js', import.meta.url));
const skip = process.platform === 'win32' && 'it needs a FIFO';

t.test("writes are acknowledged while the owner's pool is blocked", { skip }, async (t) => {
  const directory = join(await temporaryDirectory(t), 'data');
  const options = { directory, handleSignals: false, logger: quiet };
  const env = { ...process.env, UV_THREADPOOL_SIZE: '4' };
  const owner = spawn(process.execPath, [program, directory], {
    env,
    stdio: ['pipe', 'pipe', 'inherit'],
  });
  t.teardown(() => void owner.kill('SIGKILL'));
  await once(owner.stdout, 'data');
  const large = 'x'.repeat(100_000);
  {
    await using attached = await open(options);
    const { keys, streams } = attached;
    // These fill several segments.
    for (let round = 1; round <= 10; round += 1) {
      await Promise.all([keys.set(`large/${round}`, large), streams.append('events', 'event')]);
      t.equal((await keys.increment('rounds')).value, round);
    }
  }
  owner.stdin.end();
  t.same(await once(owner, 'exit'), [0, null], 'the pool was blocked until now');
  await using again = await open(options);
  t.equal((await again.keys.get('large/10'))?.value, large);
});
