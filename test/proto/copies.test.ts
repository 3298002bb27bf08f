/** Objects pass between two copies of the package in one process. `interop/tsx` runs whole programs that way. */
import t from 'tap';
import { OutgoingBatch } from '../../client/write/outgoing-batch.js';
import { plainError } from '../../embed/link/link.js';
import { identifyAcrossCopies, sharedAcrossCopies } from '../../proto/copies.js';
import { asLogLogError, LogLogError } from '../../proto/errors.js';
import { DiskError } from '../../server/disk/disk.js';
import { codeOf, sourceFiles } from '../project/imports.js';
import { readText } from '../project/repository.js';

const secondCopy: object = await import(new URL('../../bundle/client.js?2', import.meta.url).href);
const SecondError = Object.values(secondCopy).find(
  (value) => value?.name === 'LogLogError',
) as typeof LogLogError;

t.test('an error is an instance of the class of every copy', async (t) => {
  t.not(SecondError, LogLogError);
  const foreign = new SecondError('CONDITION_FAILED', 'refused');
  t.ok(foreign instanceof LogLogError);
  t.ok(new DiskError('EIO', 'failed') instanceof SecondError);
  t.equal(asLogLogError(foreign), foreign);
});

t.test('nothing else is', async (t) => {
  const error = new LogLogError('CLOSED', 'closed');
  const others: unknown[] = [null, undefined, 1, 'LogLogError', {}, new Error(), plainError(error)];
  for (const other of others) t.notOk(other instanceof LogLogError);
});

t.test('a subclass accepts only its own instances', async (t) => {
  class ApplicationError extends LogLogError {}
  class SecondDiskError extends SecondError {}
  identifyAcrossCopies(SecondDiskError, 'DiskError');
  const error = new LogLogError('CLOSED', 'closed');
  t.notOk(error instanceof ApplicationError);
  t.notOk(error instanceof DiskError);
  t.ok(new ApplicationError('CLOSED', 'closed') instanceof ApplicationError);
  t.ok(new SecondDiskError('DISK_FAILED', 'failed') instanceof DiskError);
});

t.test('a rejected batch has no acknowledgement, whatever it was rejected with', async (t) => {
  const batch = new OutgoingBatch(100, 100, () => undefined);
  const unrecognized = { code: 'CONDITION_FAILED', outcome: 'none' } as LogLogError;
  batch.reject(unrecognized, 'none');
  t.equal(batch.acknowledgement, undefined);
  t.equal(batch.failure, unrecognized);
});

t.test('the first copy creates shared state', async (t) => {
  t.teardown(() => void Reflect.deleteProperty(globalThis, Symbol.for('@loglog/loglog test')));
  const first = sharedAcrossCopies('test', () => ({}));
  t.equal(
    sharedAcrossCopies('test', () => ({})),
    first,
  );
});

t.test('every error class and symbol of the package is known to the other copies', async (t) => {
  const sources = sourceFiles().map((path) => [path, codeOf(readText(path))] as const);
  const classes = sources.flatMap(([, code]) => [
    ...code.matchAll(
      /class (\w+) extends \w*Error\b[^{]*\{(\s*static \{\s*identifyAcrossCopies\(this, '\1')?/g,
    ),
  ]);
  const names = classes.map(([, name]) => name);
  t.ok(names.length >= 20);
  t.equal(new Set(names).size, names.length, 'the names differ');
  t.same(
    classes.filter(([, , mark]) => mark === undefined).map(([, name]) => name),
    [],
  );
  t.same(
    sources.filter(([, code]) => /\bSymbol\(/.test(code)).map(([path]) => path),
    [],
  );
});
