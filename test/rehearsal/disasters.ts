/** Backups, and the procedures that replace a history. The load stops first, so that none has to give up an entry. */
import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Procedure, Stage } from './stage.js';
import { everyNode } from './stage.js';

const target = '--data n1/data --id n1 --cluster-name orders';
const keepOnlyLogs = (ids: string): string =>
  `find ${ids}/data -mindepth 1 -maxdepth 1 ! -name logs -exec rm -r {} +`;

async function adoptAndRegrow(stage: Stage): Promise<void> {
  await stage.retry('loglog logs adopt --all --replace');
  await stage.regrow();
  await stage.retry('loglog logs rebalance');
}

async function loseAllNodes(stage: Stage): Promise<void> {
  await stage.site.killAll();
  await stage.run('rm -r n?/data');
}

export const disasters: Record<string, Procedure> = {
  async 'restore one log; leave the node running, and omit the adoption'(stage) {
    for (const [name, isCareless] of [
      ['log5', false],
      ['log6', true],
    ] as const) {
      await stage.drain();
      const { lineage } = JSON.parse(await stage.run(`loglog end --log ${name} --json`));
      const restore = `loglog restore ${stage.url} --log ${name} --lineage ${lineage} ${target}`;
      if (isCareless) await stage.refused(restore, /DIRECTORY_IN_USE/);
      await stage.site.stop('n1');
      await stage.run(restore);
      await stage.site.start('n1');
      if (isCareless) await stage.reported(/log6 on n1: replica \w+ is unregistered/);
      await stage.retry(`loglog logs adopt ${name} --replace`);
    }
  },

  async 'recover one log; omit --replace'(stage) {
    const { site } = stage;
    for (const [name, isCareless] of [
      ['log7', false],
      ['log8', true],
    ] as const) {
      await stage.drain();
      const { key, nodes } = await stage.logInfo(name);
      const [survivor = '', ...lost] = nodes;
      await site.stop(...nodes);
      for (const id of lost) await stage.run(`rm -r ${id}/data/logs/${key}`);
      await stage.run(`loglog survey ${survivor}/data --log ${name}`);
      await stage.run(
        `loglog recover --log ${name} --data ${survivor}/data --id ${survivor} --accept-loss-of orders`,
      );
      await site.start(...nodes);
      await stage.reported(/is unregistered/);
      if (isCareless) await stage.refused(`loglog logs adopt ${name}`, /--replace/);
      await stage.retry(`loglog logs adopt ${name} --replace`);
    }
  },

  async 'recover from quorum loss; leave the old directory on one node'(stage) {
    const { site } = stage;
    for (const isCareless of [false, true]) {
      await stage.drain();
      await site.stop(...everyNode);
      await stage.run('loglog survey n1/data');
      await stage.run('loglog recover --data n1/data --id n1 --accept-loss-of orders');
      await stage.startAlone();
      await stage.run(keepOnlyLogs(isCareless ? 'n[2-4]' : 'n[2-5]'));
      if (isCareless) {
        const from = site.log('n5').length;
        await site.start('n5');
        await stage.refused(
          `loglog members add n5=${site.node('n5').peerAddress} --timeout 15s`,
          /n5/,
        );
        assert.match(site.log('n5').slice(from), /lineage/);
        await site.stop('n5');
        await stage.run(keepOnlyLogs('n5'));
      }
      await stage.regrow();
    }
  },

  async 'back up and restore only the default log; omit --all, and interrupt both'(stage) {
    for (const isCareless of [false, true]) {
      const backup = `backup-${Number(isCareless)}`;
      if (isCareless) await stage.interrupt(1.5, `backup ${backup} --all`);
      await stage.drain();
      await stage.run(`loglog backup ${backup}`);
      await stage.site.stop(...everyNode);
      if (isCareless) await stage.refused(`loglog restore ${backup} ${target}`, /NOT_EMPTY/);
      await stage.run(keepOnlyLogs('n?'));
      if (isCareless) await stage.interrupt(0.7, `restore ${backup} ${target}`);
      await stage.run(`test -e n1/data/identity || loglog restore ${backup} ${target}`);
      await stage.startAlone();
      await stage.regrow();
      await stage.retry('loglog upgrade finalize');
    }
  },

  async 'revert all nodes to copies; keep the archive location'(stage) {
    const { site, load } = stage;
    for (const isCareless of [true, false]) {
      await load.stop();
      await site.stop(...everyNode);
      await stage.run('for id in n?; do cp -a $id/data $id/copy; done');
      const copied = structuredClone(load.acknowledged);
      await site.start(...everyNode);
      load.start();
      await sleep(20_000);
      await stage.drain();
      await site.stop(...everyNode);
      await stage.run('for id in n?; do rm -r $id/data; mv $id/copy $id/data; done');
      load.acknowledged = copied;
      stage.url = stage.freshUrl();
      if (!isCareless) stage.setFlag(everyNode, 'archive', stage.url);
      await site.start(...everyNode);
      load.start();
      if (!isCareless) return;
      await stage.reported(/belongs to another history/);
      await sleep(20_000);
      await load.stop();
      await load.check();
      stage.setFlag(everyNode, 'archive', stage.url);
      await stage.rollingRestart();
      await stage.clean();
    }
  },

  async 'restore the whole cluster from a backup; omit --archive and the adoption'(stage) {
    await stage.drain();
    await stage.run('loglog backup whole --all; loglog verify whole --all');
    await loseAllNodes(stage);
    await stage.run(`loglog restore whole --all ${target}`);
    stage.setFlag(['n1'], 'archive', undefined);
    await stage.startAlone();
    await stage.reported(/is unregistered[^]*restored or recovered/);
    await stage.site.stop('n1');
    stage.setFlag(['n1'], 'archive', stage.url);
    await stage.startAlone();
    await adoptAndRegrow(stage);
  },

  async 'restore a point in time; omit the lineage, and interrupt restore and adoption'(stage) {
    await stage.drain();
    const lineage = await stage.lineage();
    const [acknowledged, time] = [structuredClone(stage.load.acknowledged), new Date()];
    await sleep(1000);
    stage.load.start();
    await stage.drain();
    stage.load.acknowledged = acknowledged;
    await loseAllNodes(stage);
    const restore = `restore ${stage.url} --all --until ${time.toISOString()} ${target}`;
    if (stage.urlsWithSeveralLineages.has(stage.url))
      await stage.refused(`loglog ${restore}`, /--lineage/);
    await stage.interrupt(4, `${restore} --lineage ${lineage}`);
    await stage.run(`loglog ${restore} --lineage ${lineage}`);
    await stage.startAlone();
    await stage.interrupt(2, 'logs adopt --all --replace');
    await adoptAndRegrow(stage);
  },
};

export const finale: Record<string, Procedure> = {
  async 'a final restore returns every log and stream'(stage) {
    await stage.drain();
    const lineage = await stage.lineage();
    await loseAllNodes(stage);
    await stage.run(`loglog verify ${stage.url} --all --lineage ${lineage}`);
    await stage.run(`loglog restore ${stage.url} --all --lineage ${lineage} ${target}`);
    await stage.startAlone();
    await stage.retry('loglog logs adopt --all --replace');
  },
};
