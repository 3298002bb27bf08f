import { spawnSync } from 'node:child_process';
import t from 'tap';
import { v8Flags } from '../../cli/shared/v8.js';

t.test('this Node.js knows every flag that it is given', async (t) => {
  const flags = v8Flags(process.versions.v8);
  const { status, stderr } = spawnSync(process.execPath, [...flags, '--eval', '']);
  t.equal(stderr.toString(), '');
  t.equal(status, 0);
});

t.test('flags follow the version of V8', async (t) => {
  const ofVersion = (version: string) => v8Flags(version).join(' ');
  t.match(ofVersion('11.3.244.8-node.38'), /interrupt-budget/, 'Node.js 20');
  t.match(ofVersion('12.4.254.21-node.57'), /^\S+percent=1000 --invocation-count/, 'Node.js 22');
  t.match(ofVersion('13.6.233.17-node.53'), /external-memory.* --invocation-count/, 'Node.js 24');
});
