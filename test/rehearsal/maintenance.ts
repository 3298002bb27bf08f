/** Procedures on a running cluster. */
import assert from 'node:assert/strict';
import { freeBasePort, localHost } from '../../cli/serve/local-cluster.js';
import { issueAll } from '../manual/runbooks/tls-deployment.js';
import type { Procedure } from './stage.js';
import { everyNode, voters } from './stage.js';

const issue = (flags: string): string => issueAll({ ids: everyNode }, flags);

export const maintenance: Record<string, Procedure> = {
  async 'rolling restart and finalization; kill instead of stop, without waiting'(stage) {
    const { site } = stage;
    await stage.rollingRestart();
    await stage.run('loglog upgrade finalize');
    for (const id of everyNode) {
      await site.process(id).kill();
      await site.start(id);
    }
  },

  async 'move a log; interrupt a move and reverse it'(stage) {
    await stage.run('loglog logs move log2 n3,n4,n5');
    await stage.interrupt(1.5, 'logs move log2 n1,n2,n3');
    await stage.retry('loglog logs move log2 n3,n4,n5');
  },

  async 'delete a log; omit the confirmation'(stage) {
    await stage.run('loglog logs create scratch; loglog append --log scratch entry');
    await stage.refused('loglog logs delete scratch', /--yes/);
    await stage.run('loglog logs delete scratch --yes');
  },

  async 'scale in and out; omit the drain, and interrupt it and the rebalance'(stage) {
    const { peerAddress } = stage.site.node('n5');
    await stage.refused('loglog members remove n5', /drain/);
    await stage.interrupt(2, 'logs drain n5');
    await stage.retry('loglog logs drain n5');
    await stage.retry('loglog members remove n5');
    await stage.retry(`loglog members add n5=${peerAddress}`);
    await stage.clean();
    await stage.interrupt(2, 'logs rebalance');
    await stage.retry('loglog logs rebalance');
  },

  async 'replace a voter and resize; omit the drain and the learner'(stage) {
    const { peerAddress } = stage.site.node('n3');
    await stage.refused('loglog members replace n3 n4', /drain/);
    await stage.retry('loglog logs drain n3');
    await stage.retry('loglog members replace n3 n4');
    // The learner was started without the retention flag.
    await stage.reported(/--retain-bytes\) is .* not set/);
    await stage.refused(`loglog members voters ${everyNode.join()}`, /n3/);
    await stage.retry(`loglog members add n3=${peerAddress}`);
    await stage.retry(`loglog members voters ${everyNode.join()}`);
    await stage.refused(`loglog members voters ${voters.join()}`, /drain n4,n5/);
    await stage.retry('loglog logs drain n4,n5');
    await stage.retry(`loglog members voters ${voters.join()}`);
    for (const id of ['n4', 'n5'])
      await stage.retry(`loglog members add ${id}=${stage.site.node(id).peerAddress}`);
    await stage.clean();
    await stage.retry('loglog logs rebalance');
  },

  async 'change a peer address; register it late'(stage) {
    const { site } = stage;
    const { peerAddress } = site.node('n4');
    for (const address of [`${localHost}:${await freeBasePort(1)}`, peerAddress]) {
      await site.stop('n4');
      stage.setFlag(['n4'], 'peer-listen', address);
      await site.start('n4');
      if (address === peerAddress) await stage.load.stop().then(() => stage.load.check());
      await stage.retry(`loglog members add n4=${address}`);
      await stage.clean();
    }
  },

  async 'replace a disk and a replica; leave the old process running'(stage) {
    const { site } = stage;
    await site.stop('n2');
    await stage.run('rm -r n2/data');
    await site.start('n2');
    await stage.clean();
    const port = await freeBasePort(1);
    const twin = site
      .serveArguments('n2')
      .join(' ')
      .replace('n2/data', 'twin')
      .replaceAll(/--(listen|http|streams) \S+/g, '--$1 127.0.0.1:0')
      .concat(` --peer-listen ${localHost}:${port}`);
    await stage.refused(`timeout 90 "$NODE" "$MAIN" ${twin}`, /WRONG_NODE/);
    const { key, nodes } = await stage.logInfo('log3');
    const [id = ''] = nodes;
    await site.stop(id);
    await stage.run(`rm -r ${id}/data/logs/${key}`);
    await site.start(id);
    await stage.clean();
    await stage.run(`rm -r ${id}/data/logs/${key}`);
    await stage.reported(new RegExp(`${id}: `));
    await site.stop(id);
    await stage.run(`rm -rf ${id}/data/logs/${key}`);
    await site.start(id);
  },

  async 'renew certificates and rotate the CA; omit a key, and the step that trusts both'(stage) {
    const { site } = stage;
    await stage.run(
      `${issue('')}; cp -a certs renewed; loglog certs node n2 127.0.0.1 --directory renewed`,
    );
    await stage.run('cp renewed/n2.pem certs/; loglog health');
    await site.logged('n2', 'cannot reload the changed files');
    await stage.run('cp renewed/n2-key.pem certs/');
    await stage.run(`loglog certs ca orders --directory new; ${issue('--directory new')}`);
    await stage.run('cp new/n5.pem new/n5-key.pem certs/');
    await stage.reported(/n5: .*certificate/);
    for (const step of [
      'cat new/ca.pem >> certs/ca.pem',
      'cp new/n*.pem new/app*.pem certs/',
      'cp new/ca*.pem certs/',
    ]) {
      await stage.run(step);
      await stage.clean();
    }
  },

  async 'trim; trim what tiered streams need, and set retention on one node'(stage) {
    await stage.run('loglog logs create trimmed');
    await stage.run(
      'head -c 300000 /dev/zero | base64 -w 20000 | while read -r l; do echo $l; sleep 0.1; done | loglog append --log trimmed',
    );
    assert.match(await stage.run('loglog trim end --log trimmed'), /starts at offset [1-9]/);
    await stage.run('loglog logs delete trimmed --yes');
    await stage.refused('loglog trim end', /archive\/streams/);
    stage.setFlag(['n2'], 'archive-retain-age', '1s');
    await stage.rollingRestart(['n2']);
    await stage.retry('loglog transfer n2');
    await stage.reported(/--archive-retain-age\) is 1000 on n2/);
    stage.setFlag(['n2'], 'archive-retain-age', undefined);
    await stage.rollingRestart(['n2']);
  },

  async 'export and import; omit the framing'(stage) {
    await stage.run('loglog logs create copy; loglog cat --log log4 --frame u32 > log4.u32');
    await stage.run('loglog cat --log log4 > log4.raw');
    await stage.refused('loglog append --log copy --frame u32 --file log4.raw', /bytes|frame/);
    await stage.run('loglog append --log copy --frame u32 --file log4.u32');
    await stage.run(
      'loglog cat --log copy --frame u32 | cmp - log4.u32; loglog logs delete copy --yes',
    );
  },

  async 'move the archive; forget the learners at first'(stage) {
    for (const forgets of [true, false]) {
      const [from, to] = [stage.url, stage.freshUrl()];
      stage.setFlag(everyNode, 'archive', to);
      await stage.rollingRestart(voters);
      if (forgets) await stage.reported(/run n4, n5 with the same value/);
      await stage.rollingRestart(['n4', 'n5']);
      stage.url = to;
      await stage.retry(`loglog status | grep "archive ${to}: "`);
      await stage.run(`loglog verify ${to} --all`);
      await stage.deleteObjects(from);
    }
  },

  async 'switch the archive off on one node, and on all despite tiering'(stage) {
    stage.setFlag(everyNode, 'archive', 'off');
    await stage.rollingRestart(['n1']);
    await stage.reported(/is off on n1, so retention is suspended/);
    await stage.rollingRestart(everyNode.slice(1));
    await stage.reported(/tiered streams need an archive/);
    stage.setFlag(everyNode, 'archive', stage.url);
    await stage.rollingRestart();
  },
};
