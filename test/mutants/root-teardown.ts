/** A fixture of mutants.test.ts: a file with a top-level teardown, after which tap's root is idle for a while. */
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';

t.teardown(() => undefined);
await t.test('a test', async (t) => t.pass());
await sleep(100);
