/** The options of a directory pass from owner to owner as JSON. */
import t from 'tap';
import type { SharedOptions } from '../../../embed/directory/plan.js';
import { nodeOptionsOf } from '../../../embed/directory/plan.js';
import { finite, KnownOptions } from '../../../embed/directory/shared-options.js';
import { settingsOf } from '../../../embed/open-settings.js';
import { checkOptions } from '../../../common/option-types.js';
import { nodeOptionTypes, resolveOptions } from '../../../server/settings/options.js';
import { streamsOptionTypes } from '../../../streams/streams-options.js';
import { testSecret } from '../../support/secrets.js';
import { fc } from '../../support/seeds.js';

const peers = { n1: '127.0.0.1:1', n2: '127.0.0.1:2', n3: '127.0.0.1:3' };

const numbers = [0, -0, 1, 1000, 2 ** 20, 2 ** 25, 2 ** 40, 0.5, Infinity, -Infinity, NaN];
const values = [
  ...numbers,
  ...[true, false, undefined, 'n1', 'off', '127.0.0.1:7600', 'file:///archive', 'relative/file'],
  ...[peers, {}, [], ['127.0.0.1:2'], { cert: 'a.pem', key: 'b.pem', ca: undefined }],
  testSecret('shared'),
];

/** The shared options, or undefined if `open` rejects them. */
function accepted(options: object): SharedOptions | undefined {
  try {
    const { backend } = settingsOf(options, {}, '/app');
    if (!('options' in backend)) return undefined;
    checkStartable(backend.options);
    return backend.options;
  } catch {
    return undefined;
  }
}

function checkStartable(options: SharedOptions): void {
  const { hotBytes, acceptLineage } = options;
  resolveOptions(nodeOptionsOf({ directory: '/data', options }));
  checkOptions('open', { hotBytes, acceptLineage } as object, streamsOptionTypes as object);
}

const names = [...Object.keys(nodeOptionTypes), 'hotBytes', 'acceptLineage'];
const companions = [{}, { archive: 'file:///archive' }, { peerListen: '127.0.0.1:1' }, { peers }];

/** Each option with each value that it accepts, and with what it needs beside it. */
const singles = names.flatMap((name) =>
  values.flatMap((value) => {
    const options = companions.map((other) => ({ ...other, [name]: value })).find(accepted);
    return options === undefined ? [] : [options];
  }),
);

const anyOptions = fc
  .array(fc.constantFrom(...singles), { maxLength: 5 })
  .map((some) => accepted(Object.assign({}, ...some)) ?? {});

const sent = (options: SharedOptions): SharedOptions => finite(JSON.parse(JSON.stringify(options)));

t.test('every option has a sample', async (t) => {
  const sampled = (name: string) =>
    singles.some((options) => Reflect.get(options, name) !== undefined);
  t.same(
    names.filter((name) => !sampled(name)),
    [],
  );
});

t.test('a process without options takes over with all of them', async (t) => {
  for (const options of singles.map((each) => accepted(each) ?? {})) {
    const known = new KnownOptions({});
    known.noteOwner(sent(options));
    checkStartable(known.forTakeover);
    t.same(Object.keys(known.forTakeover), Object.keys(options));
    t.same(JSON.stringify(known.forTakeover), JSON.stringify(options));
  }
});

t.test(
  'whatever the processes pass, a takeover starts, keeps every option, and ends the yielding',
  async (t) => {
    const property = fc.property(anyOptions, anyOptions, anyOptions, (earlier, owner, own) => {
      const known = new KnownOptions(own);
      for (const options of [earlier, owner]) known.noteOwner(sent(options));
      const next = known.forTakeover;
      checkStartable(next);
      const isKept = Object.entries(owner).every(
        ([name, value]) =>
          ['tls', 'access'].includes(name) ||
          [value, Reflect.get(own, name) ?? value].some(
            (each) => JSON.stringify(each) === JSON.stringify(Reflect.get(next, name)),
          ),
      );
      known.noteOwner(sent(next));
      return isKept && known.missing.length === 0;
    });
    t.doesNotThrow(() => fc.assert(property, { numRuns: 2000 }));
  },
);
