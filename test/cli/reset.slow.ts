/** `loglog reset` sets the default log of a stopped node aside, and deletes nothing. */
import { mkdir, readdir, rename, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { open } from '../../index.js';
import { collect, textsOf } from '../client/helpers.js';
import { threadAtFullSize } from '../support/sizes.js';
import { temporaryDirectory } from '../support/temporary.js';
import { Shell } from './shell.js';

const root = await temporaryDirectory(t);
const shell = new Shell();
const openAt = (directory: string) =>
  open({ directory, handleSignals: false, ...threadAtFullSize });

t.test('the other logs outlive a reset, and the default log is kept aside', async (t) => {
  const [data, backup] = [join(root, 'data'), join(root, 'backup')];
  {
    await using application = await openAt(data);
    await application.client.append('saved');
    await shell.output(['backup', backup, '--data', data]);
    await application.client.append('undone');
    await application.keys.set('later', 1);
    await application.client.logs.create('orders');
    await application.client.log('orders').append('tea');
    t.match(await shell.run(['reset', '--data', data]), { stderr: 'DIRECTORY_IN_USE' });
  }
  const restore = ['restore', backup, '--log', '_default', '--data', data];
  t.match(await shell.run(restore), { stderr: `run 'loglog reset --data ${data}'` });

  const previous = join(data, 'set-aside-1');
  t.same(await shell.json('reset', '--data', data), { directory: data, previous });
  t.match(await shell.lines('reset', '--data', data), [/has no default log, and is unchanged$/]);
  t.match(await shell.json('verify', previous, '--log', '_default'), { ok: true, entries: 2 });

  await shell.output(restore);
  {
    await using application = await openAt(data);
    const { client, keys } = application;
    t.same(textsOf(await collect(client.read())), ['saved']);
    t.same(textsOf(await collect(client.log('orders').read())), ['tea']);
    t.equal((await keys.get('later'))?.value, 1);
    t.same((await client.logs.list()).unregistered, []);
  }
  t.match(await shell.lines('reset', '--data', data), [/set-aside-2; start the node/]);
});

t.test('an interrupted reset is completed', async (t) => {
  const data = join(root, 'interrupted');
  await (await openAt(data)).close();
  const unfinished = join(data, 'set-aside.unfinished');
  await mkdir(unfinished, { recursive: true });
  for (const name of ['identity', 'hard-state'])
    await rename(join(data, name), join(unfinished, name));
  const { previous } = await shell.json('reset', '--data', data);
  t.match(await shell.json('verify', previous, '--log', '_default'), { ok: true });
});

t.test('a wrong directory is left alone', async (t) => {
  const project = join(root, 'project');
  await mkdir(project);
  await writeFile(join(project, 'app.mjs'), '');
  t.match(await shell.run(['reset', '--data', project]), {
    status: 2,
    stderr: 'is not the data directory of a node',
  });
  t.same(await readdir(project), ['app.mjs']);
  t.not((await shell.run(['reset', '--data', join(project, 'missing')])).status, 0);
  t.same(await readdir(project), ['app.mjs']);
});
