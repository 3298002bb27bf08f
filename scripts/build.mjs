// Compiles the project into an empty dist/: a stale dist would keep deleted tests alive.
import { execFileSync } from 'node:child_process';
import { chmodSync, cpSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import protobuf from 'protobufjs';
import { messageTypes } from './message-types.mjs';
import { buildConsole } from './build-console.mjs';
import { bundle } from './bundle.mjs';
import { listSources, recordBuild } from './sources.mjs';

const root = dirname(dirname(fileURLToPath(import.meta.url)));
const tsc = join(
  dirname(createRequire(import.meta.url).resolve('typescript/package.json')),
  'bin',
  'tsc',
);
const run = (...args) =>
  execFileSync(process.execPath, [tsc, ...args], { cwd: root, stdio: 'inherit' });

rmSync(join(root, 'dist'), { recursive: true, force: true });
writeFileSync(
  join(root, 'proto', 'messages.d.ts'),
  messageTypes(join(root, 'proto', 'loglog', 'v1', 'loglog.proto'), 'loglog.v1'),
);
writeFileSync(
  join(root, 'proto', 'peer-wire.d.ts'),
  messageTypes(join(root, 'proto', 'loglog', 'peer', 'v1', 'peer.proto'), 'loglog.peer.v1'),
);
// Before compiling, so that a file that changes meanwhile causes another build.
const sources = listSources(root);
try {
  run('-p', '.');
  run('-p', 'server/raft'); // the pure core, compiled without Node's types: it cannot name the outside world
  run('-p', 'console/web');
  buildConsole(root);
} catch {
  process.exit(1); // the compiler has said why
}
// proto/generated.d.ts says what this is for.
const schemaOf = (path) => protobuf.loadSync(join(root, 'proto', path)).toJSON();
const generated = {
  loglogSchema: schemaOf('loglog/v1/loglog.proto'),
  peerSchema: schemaOf('loglog/peer/v1/peer.proto'),
  healthSchema: schemaOf('grpc/health/v1/health.proto'),
  reflectionSchema: schemaOf('grpc/reflection/v1/reflection.proto'),
  packageVersion: JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')).version,
};
const constants = Object.entries(generated).map(
  ([name, value]) => `export const ${name} = ${JSON.stringify(value)};\n`,
);
writeFileSync(join(root, 'dist', 'proto', 'generated.js'), constants.join(''));
cpSync(join(root, 'proto'), join(root, 'dist', 'proto'), {
  recursive: true,
  filter: (path) =>
    /(\.proto|(messages|peer-wire)\.d\.ts)$/.test(path) || statSync(path).isDirectory(),
});
await bundle(join(root, 'dist'));
chmodSync(join(root, 'dist', 'cli', 'main.js'), 0o755);
recordBuild(root, sources);
