import t from 'tap';
import { freeBasePort } from './ports.js';

t.test('ports on which nothing listens yet are not handed out again', async (t) => {
  const first = await freeBasePort(3);
  let block = first / 10 - 1;
  const second = await freeBasePort(2, () => block++);
  t.ok(second >= first + 30, `${second} follows the three blocks at ${first}`);
});
