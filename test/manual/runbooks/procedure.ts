/** The numbered steps of a procedure in docs/operations, run on a deployment. */
import type { Test } from 'tap';
import { untilCommand } from '../../support/embedded-cluster.js';
import { readText } from '../../project/repository.js';
import type { Deployment } from './deployment.js';

export function sectionOf(page: string, heading: string): string {
  const section = readText(`docs/operations/${page}`)
    .split(/^#+ /m)
    .find((text) => text.startsWith(`${heading}\n`));
  if (section === undefined) throw new Error(`${page} has no section '${heading}'`);
  return section;
}

/** The commands of each numbered step below a heading; empty for a step that has none. */
export function stepsOf(page: string, heading: string): string[] {
  return sectionOf(page, heading)
    .split(/^\d+\. /m)
    .slice(1)
    .map((step) => /^ {3}```sh\n([^]*?)^ {3}```$/m.exec(step)?.[1]?.replace(/^ {3}/gm, '') ?? '');
}

export class Procedure {
  /** Further example values of the page, and what takes their place. */
  readonly values = new Map<string, string>();
  readonly #site: Deployment;
  readonly #steps: readonly string[];
  readonly #unused: Set<number>;

  /** `title` is `page.md: Heading`. The test fails unless it uses every step that has commands. */
  constructor(t: Test, site: Deployment, title: string) {
    const [page = '', heading = ''] = title.split(': ');
    this.#site = site;
    this.#steps = stepsOf(page, heading);
    this.#unused = new Set(this.#steps.flatMap((step, index) => (step === '' ? [] : [index + 1])));
    t.teardown(() => {
      if (t.passing() && this.#unused.size > 0)
        throw new Error(`${title}: steps ${[...this.#unused].join()} were not run`);
    });
  }

  /** The commands of a step on the host of node `id`, with the paths and addresses of the deployment. */
  commands(step: number, id = 'n1'): string {
    const site = this.#site;
    const written = this.#steps[step - 1];
    if (!written) throw new Error(`step ${step} has no commands`);
    this.#unused.delete(step);
    return [...this.values]
      .reduce((text, [example, value]) => text.replaceAll(example, value), written)
      .replaceAll('/var/lib/loglog', `${id}/data`)
      .replace(/\/mnt\/(n\d)\/loglog/g, '$1/data')
      .replace(/\/backup\/\w+/g, 'backup')
      .replace(/ shop\b/g, ' orders')
      .replaceAll('127.0.0.1:7600', site.node(id).address)
      .replace(/10\.0\.0\.(\d):7601/g, (_, n: string) => site.node(`n${n}`).peerAddress);
  }

  /** For a step whose condition does not hold. */
  skip(step: number): void {
    this.#unused.delete(step);
  }

  run(step: number, id?: string): Promise<string> {
    return this.#site.run(this.commands(step, id));
  }

  /** Repeats a step until it succeeds with the expected output, as an operator who waits for a node does. */
  async retry(step: number, expected = /^/): Promise<string> {
    let last = { status: null as number | null, stdout: '', stderr: '' };
    const commands = this.commands(step);
    await untilCommand(commands, async () => {
      const { status, stdout, stderr } = await this.#site.attempt(commands);
      last = { status, stdout: stdout.toString().trim(), stderr };
      return status === 0 && expected.test(last.stdout);
    }).catch((cause: unknown) => {
      throw new Error(`${commands}did not print ${expected}: ${JSON.stringify(last)}`, { cause });
    });
    return last.stdout;
  }
}
