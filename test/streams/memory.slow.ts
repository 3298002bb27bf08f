/** `loglog serve --streams` completes transfers that exceed its memory budget. bench/streams-memory.ts measures its peak. */
import t from 'tap';
import { sized } from '../support/sizes.js';
import { transferLargeBodies } from './large-bodies.js';
import { serveNode, severalThreads } from './served-node.js';

const options = { skip: process.platform !== 'linux' };

for (const threads of sized([severalThreads], [1, severalThreads])) {
  const name = `24 clients store 14 MiB each, and 48 read them by long poll, with --streams-threads ${threads}`;
  t.test(name, options, async (t) => {
    const { child, url } = await serveNode(t, threads);
    t.equal(await transferLargeBodies(child, url), 48);
  });
}
