/** Looks into a shard that has no route. No node serves it, so its streams are loaded into this process. */
import type { Client } from '../../client/client.js';
import { internal } from '../../client/internal.js';
import { openGateway } from '../service/open-gateway.js';
import { performOn } from '../service/operations.js';

const pageStreams = 100;

/** The path of one stream; undefined if there is none. */
export async function anyStreamIn(root: Client, log: string): Promise<string | undefined> {
  const client = root[internal].openLog(log);
  try {
    const settings = { logger: undefined, hotBytes: Infinity };
    const gateway = await openGateway(client, settings, {});
    try {
      const perform = performOn(gateway);
      for (let after: string | undefined; ;) {
        const page = await perform('list', { prefixes: [''], after, limit: pageStreams });
        const [stream] = page.streams;
        if (stream !== undefined || page.after === undefined) return stream?.path;
        ({ after } = page);
      }
    } finally {
      await gateway.close();
    }
  } finally {
    await client.close({ timeoutMs: 0 });
  }
}
