import t from 'tap';
import { batchBodies, logPages, portReplies } from '../../proto/buffer-owners.js';
import { filesBelow, readText } from '../project/repository.js';

const large = 100_000;
const released = 'transfer' in ArrayBuffer.prototype ? 0 : large;

t.test('an owner frees the large buffers that it has allocated or received', async (t) => {
  const [allocated, small] = [logPages.allocate(large), logPages.allocate(100)];
  for (const bytes of [allocated.subarray(1), allocated, small]) logPages.release(bytes);
  const received = portReplies.receive(new Uint8Array(large));
  portReplies.release(received.subarray(5, 10));
  t.same([allocated.length, small.length, received.length], [released, 100, released]);
});

t.test('an owner frees no other memory', async (t) => {
  const others = [
    Buffer.alloc(large),
    batchBodies.allocate(large),
    portReplies.receive(new Uint8Array(large)),
  ];
  for (const bytes of others) logPages.release(bytes);
  t.same(
    others.map(({ length }) => length),
    [large, large, large],
  );
});

t.test('a copy has the content, and is freed without its source', async (t) => {
  for (const length of [0, 100, 16_383, 16_384, 40_000]) {
    for (const content of ['é'.repeat(length), new Uint8Array(length).fill(7)]) {
      const copy = logPages.copy(content);
      t.ok(copy.equals(Buffer.from(content)));
      if (length >= 16_384) t.equal(copy.buffer.byteLength, copy.length);
      logPages.release(copy);
      t.equal(content.length, length);
    }
  }
});

t.test('no other module detaches a buffer, except copies for another thread', async (t) => {
  const { include } = JSON.parse(readText('tsconfig.json')) as { include: string[] };
  const sources = include
    .filter((path) => !['index.ts', 'test', 'bench', 'examples'].includes(path))
    .flatMap((folder) => filesBelow(folder, '.ts'));
  const matching = (pattern: RegExp) => sources.filter((path) => pattern.test(readText(path)));
  t.same(matching(/[bB]uffer\b.*\.transfer|transferToFixedLength|transfer: \[|type: 'bytes'/), [
    'proto/buffer-owners.ts',
  ]);
  const posting = matching(/postMessage\(.*, (\[(?!port\d\])|buffers)/);
  t.same(
    posting.filter((path) => !readText(path).includes('= transferable(')),
    [],
  );
  t.same(matching(/portReplies\.release/), ['client/command-log.ts', 'client/read/reader.ts']);
});
