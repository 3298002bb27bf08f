/**
 * Runs every row of public-calls.ts as the only work of this process, and fails if the event loop runs empty during one.
 * Arguments: the options of `open` as JSON, and the process ID of the owner if that is another process.
 *
 * A process has only one first signal. So a call that begins before the signal is followed by the signal's effect, the
 * release of the handles, which is then undone. The calls that begin after the signal follow a real one.
 */
import { once } from 'node:events';
import { MessagePort } from 'node:worker_threads';
import { setReleased } from '../../common/keep-alive.js';
import { systemClock } from '../../common/system.js';
import { followersMsMax } from '../../embed/shutdown-signals.js';
import type { OpenOptions } from '../../index.js';
import { open } from '../../index.js';
import { publicCalls } from './public-calls.js';

/** Any pause suffices, because an event loop without a referenced handle ends at once. */
const stallMs = 30;

const [options = '', ownerPid] = process.argv.slice(2);
const reducers = { 'sums/': { version: 1, initial: 0, reduce: () => 1 } };
const loglog = await open({
  ...(JSON.parse(options) as OpenOptions),
  reducers,
  authorize: () => true,
});
const rows = Object.entries(await publicCalls(loglog));

/** Keeps requests from the node, and returns a function that lets them pass. */
function stallNode(): () => void {
  if (ownerPid !== undefined) {
    process.kill(Number(ownerPid), 'SIGSTOP');
    return () => process.kill(Number(ownerPid), 'SIGCONT');
  }
  const post = Reflect.get(MessagePort.prototype, 'postMessage');
  const held: (() => void)[] = [];
  MessagePort.prototype.postMessage = function (...args) {
    held.push(() => post.apply(this, args));
  };
  return () => {
    MessagePort.prototype.postMessage = post;
    for (const send of held) send();
  };
}

let cells = 0;

async function runTable(begun: 'before' | 'after'): Promise<void> {
  for (const [row, prepare] of rows) {
    for (const speed of ['quick', 'slow']) {
      console.log(`${row}, ${speed}, begun ${begun} the signal`);
      const use = await prepare(`cell-${(cells += 1)}-x`);
      const onIdle = (): void => {
        console.log(`NOT COUNTED: ${row}, ${speed}, begun ${begun} the signal`);
        process.exit(1);
      };
      process.once('beforeExit', onIdle);
      let resume = speed === 'slow' ? stallNode() : undefined;
      const endStall = (): void => {
        resume?.();
        resume = undefined;
      };
      setTimeout(endStall, stallMs).unref();
      const call = use.call();
      if (begun === 'before') setReleased(true);
      await call.finally(endStall);
      process.off('beforeExit', onIdle);
      if (begun === 'before') await expectIdle(row);
      await use.cleanUp?.();
    }
  }
}

/** The limit is below `outageMsMax`, after which even a call that is never uncounted lets the process end. */
async function expectIdle(row: string): Promise<void> {
  const timer = setTimeout(() => console.log(`STILL COUNTED: ${row}`), 25_000).unref();
  setReleased(true);
  await once(process, 'beforeExit');
  setReleased(false);
  clearTimeout(timer);
  // Node.js emits the event again only after another turn of the event loop.
  await new Promise((resolve) => setImmediate(resolve));
}

await runTable('before');
// On a busy host, the table outlasts the limit on long polls and awaited jobs. shutdown.slow.ts tests that timer.
const after = systemClock.after.bind(systemClock);
systemClock.after = (delayMs, run) => after(delayMs, delayMs === followersMsMax ? () => {} : run);
process.kill(process.pid, 'SIGTERM');
await once(process, 'SIGTERM');
await runTable('after');
console.log('finished');
