/** A host that is set up and operated with the commands of docs/guide/three-hosts.md, but with certificate files. */
import { cp, mkdtemp, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Test } from 'tap';
import { readText } from '../../project/repository.js';
import type { HostProcess } from '../../support/host-process.js';
import type { NamedHost } from '../../support/named-hosts.js';
import { codeIn, ManualShell } from './manual.js';

const page = readText('docs/guide/three-hosts.md');
const [certificates = '', variables = '', start = '', preflight = '', status = ''] = codeIn(
  'security.md: Three hosts with certificates',
  5,
);

export const guide = {
  certificates,
  preflight,
  status,
  health: codeIn('three-hosts.md: Deploy', 1).join(),
  ports: (page.match(/(?<=\*\*)\d+(?=\*\*)/g) ?? []).map(Number),
  probeVariable: /LOGLOG_HTTP=[\d.:]+/.exec(page)?.[0] ?? '',
};

/**
 * A real host has its own processors. Here, other tests would stretch a takeover beyond the lease of a lock, so the
 * application gets a higher priority. Linux may schedule by session (autogroup), which has a separate nice value.
 */
const raisePriority = '{ echo -10 >/proc/self/autogroup; renice -n -10 $$; } &>/dev/null || true';

export class GuideHost {
  readonly id: string;
  readonly network: NamedHost;
  /** The application's directory. */
  readonly directory: string;
  readonly shell: ManualShell;

  /** `project` has `app.mjs` and the certificates. */
  static async create(t: Test, project: string, network: NamedHost): Promise<GuideHost> {
    const directory = await mkdtemp(join(project, 'host-'));
    const filter = (path: string): boolean => !path.endsWith('ca-key.pem');
    for (const name of ['app.mjs', 'certs'])
      await cp(join(project, name), join(directory, name), { recursive: true, filter });
    await writeFile(join(directory, 'cluster.env'), variables);
    const shell = await ManualShell.create(t, directory);
    await symlink(process.execPath, join(directory, 'bin', 'node'));
    shell.prefix = network.prefix;
    network.allowOnly(guide.ports);
    return new GuideHost(network, directory, shell);
  }

  private constructor(network: NamedHost, directory: string, shell: ManualShell) {
    this.id = network.name.replace(/^app(\d).*/, 'n$1');
    this.network = network;
    this.directory = directory;
    this.shell = shell;
  }

  /** Starts the application as it ran before the growth. `assignments` are further variables. */
  startAlone(assignments = ''): HostProcess {
    return this.#start(`${assignments} node app.mjs`);
  }

  startMember(assignments = ''): HostProcess {
    return this.#start(start.replace('=n2', `=${this.id} ${assignments}`));
  }

  #start(command: string): HostProcess {
    return this.shell.start(`${raisePriority}\nexec env ${command}`);
  }
}
