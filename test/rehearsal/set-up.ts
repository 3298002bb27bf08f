/** The procedures that are performed once: bootstrap, learners, the archive, tiering, named logs and shards. */
import { logs } from './load.js';
import type { Procedure } from './stage.js';
import { learners, voters } from './stage.js';

export const setUp: Record<string, Procedure> = {
  async 'bootstrap a cluster, with one node late'(stage) {
    const { site } = stage;
    const early = site.start('n1', 'n2');
    await stage.refused('loglog status', /UNAVAILABLE|DEADLINE|NO_LEADER/);
    await Promise.all([early, site.start('n3')]);
    await stage.clean();
  },

  async 'enable the archive on an existing cluster, with a pause after one node'(stage) {
    const { site } = stage;
    await stage.refused('loglog streams enable-tiering', /requires an archive/);
    const check = (): string => `loglog ${site.serveArguments('n1').join(' ')} --check`;
    await site.stop('n1');
    stage.setFlag(['n1'], 'archive', 's3://mistyped-bucket/loglog');
    await stage.refused(check(), /mistyped-bucket/);
    stage.setFlag(voters, 'archive', stage.url);
    stage.setFlag(voters, 'retain-bytes', '128KiB');
    await stage.run(check());
    await site.start('n1');
    await stage.reported(/no archive, but .* on n1|not set on n[123]/);
    await stage.rollingRestart(['n2', 'n3']);
    await stage.clean();
  },

  async 'add learners without --archive, one of them without registering it'(stage) {
    const { site } = stage;
    await site.add('n1', 'n4');
    const { flags, address, peerAddress } = site.node('n5');
    Object.assign(flags, site.node('n4').flags, {
      ...Object.fromEntries(
        ['id', 'data', 'listen', 'http', 'streams', 'tls-cert', 'tls-key'].map((name) => [
          name,
          flags[name],
        ]),
      ),
      'peer-listen': peerAddress,
    });
    const starting = site.start('n5');
    await stage.refused(`loglog health --cluster ${address} --node n5`, /./);
    await stage.retry(`loglog members add n5=${peerAddress}`);
    await starting;
    await stage.clean();
  },

  async 'enable tiering, shard and create logs, and repeat interrupted commands'(stage) {
    await stage.interrupt(1, 'streams enable-tiering');
    await stage.retry('loglog streams enable-tiering');
    await stage.retry('loglog streams shard chats/ --logs 2');
    await stage.interrupt(2, 'streams shard jobs/ --logs 1');
    await stage.retry('loglog streams shard jobs/ --logs 1');
    const nodes = `--nodes ${[...learners, 'n1'].join()}`;
    await stage.interrupt(1, `logs create log1 --retain-bytes 128KiB ${nodes}`);
    for (const name of logs) {
      const placement = name === 'log1' ? nodes : '';
      await stage.retry(`loglog logs create ${name} --retain-bytes 128KiB ${placement}`);
    }
    await stage.retry('loglog transfer n4 --log log1');
    stage.load.start();
    await stage.retry("loglog status --log log1 | grep 'on disk from [1-9]'");
  },
};
