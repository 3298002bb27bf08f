/** Three voters and two learners with mTLS, streams and an archive in SeaweedFS. */
import assert from 'node:assert/strict';
import type { Test } from 'tap';
import type { LogInfo } from '../../index.js';
import { connect } from '../../index.js';
import { untilCommand } from '../support/embedded-cluster.js';
import { archiveUrl, startSeaweed } from '../support/seaweed.js';
import type { Deployment } from '../manual/runbooks/deployment.js';
import { filesOf, planWithTls } from '../manual/runbooks/tls-deployment.js';
import { Load } from './load.js';

export const voters = ['n1', 'n2', 'n3'];
export const learners = ['n4', 'n5'];
export const everyNode = [...voters, ...learners];

const waitMsMax = 300_000;

/** Runs a procedure as written, and with a step omitted or interrupted. It leaves the same members behind. */
export type Procedure = (stage: Stage) => Promise<void>;

export class Stage {
  readonly site: Deployment;
  readonly load: Load;
  /** The location that the cluster is supposed to archive to. */
  url = `${archiveUrl}/0`;
  /** The locations to which a restored or recovered cluster has added its lineage. */
  readonly urlsWithSeveralLineages = new Set<string>();
  readonly #t: Test;
  #urlCount = 1;
  readonly #deleteObjects: (url: string) => Promise<void>;

  /** No node runs yet. */
  static async plan(t: Test): Promise<Stage> {
    const { admin } = await startSeaweed(t);
    const site = await planWithTls(t, voters.length);
    for (const id of everyNode) {
      const { flags, streamsAddress: streams } = site.node(id);
      const { cert, key, ca } = filesOf(site, id);
      if (learners.includes(id)) await site.run(`loglog certs node ${id} 127.0.0.1`);
      Object.assign(flags, { 'tls-cert': cert, 'tls-key': key, 'tls-ca': ca, streams });
      Object.assign(flags, { 'segment-bytes': '64KiB', 'streams-hot-bytes': '64KiB' });
      Object.assign(flags, { 'archive-interval': '2s', 'election-timeout': '2s' });
    }
    return new Stage(t, site, async (url) => {
      const [Bucket = '', ...path] = url.slice('s3://'.length).split('/');
      for (;;) {
        const { Contents = [] } = await admin.listObjectsV2({
          Bucket,
          Prefix: `${path.join('/')}/`,
        });
        if (Contents.length === 0) return;
        const Objects = Contents.map(({ Key }) => ({ Key }));
        await admin.deleteObjects({ Bucket, Delete: { Objects } });
      }
    });
  }

  private constructor(t: Test, site: Deployment, deleteObjects: (url: string) => Promise<void>) {
    this.#t = t;
    this.site = site;
    this.#deleteObjects = deleteObjects;
    const seeds = voters.map((id) => site.node(id).address);
    this.load = new Load(() => connect(seeds, { tls: filesOf(site, 'app') }));
  }

  freshUrl(): string {
    return `${archiveUrl}/${this.#urlCount++}`;
  }

  deleteObjects(url: string): Promise<void> {
    return this.#deleteObjects(url);
  }

  setFlag(ids: readonly string[], name: string, value: string | undefined): void {
    for (const id of ids) this.site.node(id).flags[name] = value;
  }

  run(script: string): Promise<string> {
    return this.site.run(script);
  }

  /** For commands that the manual says to repeat, and for waiting. */
  async retry(script: string): Promise<void> {
    const succeeds = async (): Promise<boolean> => (await this.site.attempt(script)).status === 0;
    await untilCommand(script, succeeds, waitMsMax).catch(() => this.run(script));
  }

  /** Kills a command after this many seconds, unless it has ended. */
  async interrupt(seconds: number, command: string): Promise<void> {
    const { status } = await this.site.attempt(
      `timeout -s KILL ${seconds} "$NODE" "$MAIN" ${command}`,
    );
    this.#t.comment(
      `${status === 0 ? 'finished before the interruption' : 'interrupted'}: ${command}`,
    );
  }

  /** The command fails, and says why. */
  async refused(script: string, reason: RegExp): Promise<void> {
    const { status, stdout, stderr } = await this.site.attempt(script);
    assert.notEqual(status, 0, `${script} succeeded: ${stdout.toString()}`);
    assert.match(`${stdout.toString()}${stderr}`, reason, script);
  }

  /** Waits until `loglog status` fails and names the problem. */
  async reported(problem: RegExp): Promise<void> {
    const says = async (): Promise<boolean> => {
      const { status, stdout, stderr } = await this.site.attempt('loglog status');
      return status === 3 && problem.test(`${stdout.toString()}${stderr}`);
    };
    await untilCommand(String(problem), says, 90_000).catch(() =>
      this.refused('loglog status', problem),
    );
  }

  clean(): Promise<void> {
    return this.retry('loglog status >&2');
  }

  /** Stops the load, and waits until a restore would return everything. */
  async drain(): Promise<void> {
    await this.load.stop();
    await this.retry(`loglog status | grep "archive ${this.url}: .* lag 0 bytes"`);
  }

  async rollingRestart(ids: readonly string[] = everyNode): Promise<void> {
    for (const id of ids) {
      await this.site.stop(id);
      await this.site.start(id);
      await this.retry('loglog health');
    }
  }

  async logInfo(name: string): Promise<LogInfo> {
    const { logs } = JSON.parse(await this.run('loglog logs list --json')) as { logs: LogInfo[] };
    const found = logs.find((log) => log.name === name);
    assert.ok(found, `no log ${name}`);
    return found;
  }

  async lineage(): Promise<number> {
    return JSON.parse(await this.run('loglog end --json')).lineage;
  }

  async startAlone(): Promise<void> {
    const { flags, peerAddress } = this.site.node('n1');
    Object.assign(flags, { peers: `n1=${peerAddress}`, join: undefined, 'peer-listen': undefined });
    await this.site.start('n1');
    this.urlsWithSeveralLineages.add(this.url);
  }

  /** Adds the other nodes to a restored or recovered n1. */
  async regrow(): Promise<void> {
    await this.site.add('n1', ...everyNode.slice(1));
    await this.retry(`loglog members voters ${voters.join()}`);
  }
}
