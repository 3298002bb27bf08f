import { fc } from '../support/seeds.js';
import { createRequire } from 'node:module';
import { crc32 } from 'node:zlib';
import t from 'tap';
import { bodyChecksum, checksumLibrary, loadLibrary, rangeChecksum } from '../../proto/checksum.js';

const check = Buffer.from('123456789');
/** The check value of CRC-32/ISO-HDLC in the catalogue of parametrised CRC algorithms. */
const checkValue = 0xcbf43926;

t.test('both libraries compute CRC-32/ISO-HDLC', async (t) => {
  const without = loadLibrary(() => {
    throw new Error('no build for this platform');
  });
  t.equal(without.name, 'node:zlib');
  const native = loadLibrary(createRequire(import.meta.url));
  for (const { checksum, name } of [without, native]) t.equal(checksum(check), checkValue, name);
});

t.test('the fast library is used where these tests run', async (t) => {
  t.equal(checksumLibrary.name, '@node-rs/crc32');
});

t.test('both agree for bytes of any length at any position', async (t) => {
  const memory = Buffer.alloc(300_000, 'some bytes that do not repeat soon: 0123456789 ');
  fc.assert(
    fc.property(fc.nat(memory.length), fc.nat(memory.length), (one, other) => {
      const bytes = memory.subarray(Math.min(one, other), Math.max(one, other));
      return bodyChecksum(bytes) === crc32(bytes);
    }),
  );
  t.equal(bodyChecksum(Buffer.alloc(0)), 0);
});

t.test('the checksum of a range agrees at every length and alignment', async (t) => {
  const memory = Buffer.from(
    Array.from({ length: 1200 }, (_, index) => (index * 167) ^ (index >> 3)),
  );
  const bytes = memory.subarray(3);
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  const wrong: string[] = [];
  for (let from = 0; from < 9; from += 1) {
    for (let to = from; to <= bytes.length; to += 1) {
      if (rangeChecksum(view, from, to) !== crc32(bytes.subarray(from, to)))
        wrong.push(`${from}-${to}`);
    }
  }
  t.same(wrong, []);
});
