/** Moves data over a slow link of a new cluster. */
import type { SiteOptions } from './site.js';
import { Site } from './site.js';
import type { StepName } from './transfer-steps.js';

export interface Transfer {
  readonly bytes: number;
  readonly mbit: number;
  /** The slow links: that of the client, that to one follower, which misses `prepare`, or those to both followers. */
  readonly link: 'client' | 'follower' | 'followers';
  /** Runs first, on a fast link. */
  readonly prepare?: StepName;
  readonly step: StepName;
}

export interface TransferResult {
  readonly ms: number;
  /** The time of as many bytes over plain TCP, on an equal link at the same time. */
  readonly tcpMs: number;
  readonly elections: number;
}

const large = { bytes: 10 * 2 ** 20, mbit: 10, link: 'client' } as const;
const slow = { bytes: 1000 * 1024, mbit: 1, link: 'client' } as const;

export const transfers: ReadonlyMap<string, Transfer> = new Map<string, Transfer>([
  ['cat-large', { ...large, prepare: 'append', step: 'cat' }],
  ['read-small', { ...slow, bytes: 1500 * 1024, prepare: 'appendSmall', step: 'read' }],
  ['backup', { ...large, bytes: 15 * 2 ** 20, prepare: 'append', step: 'backup' }],
  ['append', { ...large, step: 'append' }],
  ['append-keyed', { ...slow, step: 'appendKeyed' }],
  ['set-key', { ...slow, step: 'setKey' }],
  ['get-key', { ...slow, prepare: 'setKey', step: 'getKey' }],
  ['append-message', { ...large, step: 'appendMessage' }],
  ['read-message', { ...large, prepare: 'appendMessage', step: 'readMessage' }],
  // Without a key, the client would upload to the followers itself, past the limited links.
  ['replicate', { ...large, link: 'followers', step: 'appendKeyed' }],
  ['catch-up', { ...large, link: 'follower', prepare: 'appendKeyed', step: 'replicate' }],
]);

export function runTransfer(
  { bytes, mbit, link, prepare, step }: Transfer,
  options: SiteOptions,
): Promise<TransferResult> {
  return Site.during(options, async (site) => {
    const fast = await site.addClient();
    const leader = await site.leader(fast);
    const client = link === 'client' ? await site.addClient(mbit) : fast;
    const control = site.addProcess(mbit);
    await Promise.all([fast.run('serveTcp', bytes), control.run('take')]);

    const followers = site.nodes.filter(({ plan }) => plan.id !== leader.id);
    const absent = followers.slice(0, link === 'follower' ? 1 : 0);
    const restores = absent.map((node) => site.isolate(node));
    if (prepare !== undefined) await fast.run('step', prepare, bytes);
    if (link !== 'client') site.throttle(link === 'follower' ? absent : followers, mbit);
    for (const restore of restores) restore();

    const startMs = performance.now();
    const elapsed = (): number => performance.now() - startMs;
    const [ms, tcpMs] = await Promise.all([
      client.run('step', step, bytes).then(elapsed),
      control.run('downloadTcp', fast.host.address).then(elapsed),
    ]);
    const { term = NaN } = await site.leader(fast);
    return { ms, tcpMs, elections: term - (leader.term ?? NaN) };
  });
}
