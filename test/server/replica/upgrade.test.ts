/** What becomes of a node with an older release when the cluster was upgraded without it. */
import t from 'tap';
import { buildBatch } from '../../../proto/batch.js';
import { ownProposal } from '../../../server/replica/proposal.js';
import { membershipBody } from '../../../server/log/membership-body.js';
import { foundedBy } from '../../../server/raft/membership.js';
import { peerVersions } from '../../../server/raft/types.js';
import { SimulatedCluster } from '../../../testing/simulated-cluster.js';

t.test('a node that is too old stops before it writes the new version', async (t) => {
  const cluster = await SimulatedCluster.start();
  const { clock, peers } = cluster;
  const client = cluster.client();
  await clock.run(client.append('before'));
  const [before] = await cluster.settled();
  const leader = await cluster.leader();
  const [follower] = cluster.others(leader);
  const { endOffset = 0, chain = '', term = 0 } = before ?? {};
  const version = peerVersions.max + 1;
  const body = membershipBody({ ...foundedBy(['n1', 'n2', 'n3'], new Map()), version });
  const place = { offset: endOffset, term, timeMs: Math.ceil(clock.wallMs()) };
  const { headerBytes } = buildBatch({ ...ownProposal('membership', body), ...place }, body, chain);
  peers.transport(leader.id, leader.address, leader.clock).send(follower.id, {
    type: 'append',
    term,
    prevOffset: endOffset,
    prevTerm: term,
    prevChain: chain,
    commitOffset: endOffset,
    items: [{ headerBytes, body }],
  });
  await cluster.until('the end of the node', () => follower.failure !== null);
  t.match(follower.failure, { code: 'FORMAT_UNKNOWN', message: /install a newer release$/ });
  await clock.run(client.append('without it'));
  await clock.run(follower.stop());
  await clock.run(follower.start());
  const [one, ...others] = await cluster.settled();
  for (const other of others) t.equal(other.chain, one?.chain);
  t.match(await follower.status(), { incarnation: 1, admitted: true }, 'it has lost nothing');
  await clock.run(client.close());
  await cluster.close();
});
