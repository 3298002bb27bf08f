/** An application calls `process.exit` while requests arrive at the thread of its node. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { connect } from '../../index.js';

const program = `
  const { open } = await import(${JSON.stringify(new URL('../../index.js', import.meta.url).href)});
  const { node } = await open({ temporary: true, listen: '127.0.0.1:0' });
  console.log(node.address);
  process.stdin.on('data', () => process.exit(7));`;

for (let round = 1; round <= 2; round += 1) {
  t.test(`the process exits with its own status, round ${round}`, async (t) => {
    const child = spawn(process.execPath, ['--input-type=module', '--eval', program]);
    t.teardown(() => child.kill('SIGKILL'));
    const exited = once(child, 'exit');
    const client = await connect(String(await once(child.stdout, 'data')).trim());
    // The requests and the order to exit then arrive together.
    child.kill('SIGSTOP');
    const asking = Promise.allSettled(Array.from({ length: 200 }, () => client.end()));
    await sleep(500);
    child.stdin.write('exit', () => child.kill('SIGCONT'));
    t.same(await exited, [7, null]);
    await client.close();
    await asking;
  });
}
