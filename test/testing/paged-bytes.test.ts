/** The pages of a simulated file, compared with a plain buffer. */
import t from 'tap';
import { PagedBytes } from '../../testing/paged-bytes.js';
import { diceOf, seededRandom } from '../../testing/seeded-random.js';
import { seeds } from '../support/seeds.js';

const pageBytes = 4096;

function resized(bytes: Buffer, length: number): Buffer {
  return Buffer.concat([bytes], length);
}

t.test('copies are independent, and adopted bytes never change', async (t) => {
  for (const seed of seeds(5, 50)) {
    const random = seededRandom(seed);
    const { below, pick } = diceOf(random);
    const nearPage = (): number => Math.max(0, below(4) * pageBytes + pick([-1, 0, 0, 1, 500]));
    const files = [{ paged: new PagedBytes(), model: Buffer.alloc(0) as Buffer }];
    const given: (readonly [bytes: Buffer, copy: Buffer])[] = [];
    for (let step = 0; step < 40; step += 1) {
      const file = pick(files);
      const action = pick(['write', 'adopt', 'adopt', 'truncate', 'copy'] as const);
      const position = nearPage();
      if (action === 'copy') files.push({ paged: file.paged.copy(), model: file.model });
      else if (action === 'truncate') {
        file.paged.truncate(position);
        file.model = resized(file.model, position);
      } else {
        const bytes = random.bytes(nearPage());
        given.push([bytes, Buffer.from(bytes)]);
        file.paged[action](bytes, position);
        if (bytes.length === 0) continue;
        file.model = resized(file.model, Math.max(file.model.length, position + bytes.length));
        bytes.copy(file.model, position);
      }
    }
    const differing = files.filter(({ paged, model }) => {
      const content = Buffer.alloc(paged.length, 0xff);
      paged.read(content, 0);
      return !content.equals(model);
    });
    t.equal(differing.length, 0, `seed ${seed}`);
    t.ok(given.every(([bytes, copy]) => bytes.equals(copy)));
  }
});
